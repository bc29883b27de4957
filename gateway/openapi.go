package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/troupe-go/troupe/entity"
)

const documentPath = "/openapi.json"

func (x *exchange) serveDocument() error {
	if x.r.Method != http.MethodGet && x.r.Method != http.MethodHead {
		return x.wrongVerb(http.MethodGet)
	}
	document, err := x.api.document()
	if err != nil {
		return &problem{Status: http.StatusInternalServerError, Code: "internal", Detail: err.Error()}
	}
	x.write(http.StatusOK, jsonType, document)
	return nil
}

// An object is a part of the OpenAPI document.
type object = map[string]any

func (a *API) describe() ([]byte, error) {
	paths, names := object{}, map[string]int{}
	for _, p := range a.paths {
		item := object{}
		for _, verb := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
			if r := p.routes[verb]; r != nil {
				name := r.call.Type + "." + r.call.Method
				if names[name]++; names[name] > 1 {
					name = fmt.Sprint(name, "#", names[name])
				}
				item[strings.ToLower(verb)] = r.describe(name, p.parameter(), verb == http.MethodGet)
			}
		}
		paths[p.text] = item
	}
	return json.MarshalIndent(object{
		"openapi":    "3.1.0",
		"info":       object{"title": a.Title, "version": a.Version},
		"servers":    []object{{"url": "."}}, // relative to the document, so it holds under any prefix
		"paths":      paths,
		"components": object{"schemas": object{"Problem": schemaOf(reflect.TypeFor[problem]())}},
	}, "", "  ")
}

func (r *route) describe(name, id string, read bool) object {
	parameters := []object{{"name": id, "in": "path", "required": true, "schema": object{"type": "string", "minLength": 1}}}
	header := func(name, description string, schema object) {
		parameters = append(parameters, object{"name": name, "in": "header", "description": description, "schema": schema})
	}
	operation := object{"operationId": name, "tags": []string{r.call.Type}, "responses": r.responses(read)}
	if read {
		for _, field := range r.argument.PropertyOrder {
			required := slices.Contains(r.argument.Required, field)
			parameters = append(parameters, object{"name": field, "in": "query", "required": required, "schema": r.argument.Properties[field]})
		}
	} else if !isStruct(r.argument) || len(r.argument.Properties) > 0 {
		operation["requestBody"] = object{"required": r.argument.Type != "object" || len(r.argument.Required) > 0, "content": content(jsonType, r.argument)}
	}
	if r.keyed {
		header("Idempotency-Key", "A repeat with the same key gets the first result.", object{"type": "string", "maxLength": maxKey})
	}
	if r.accepts && r.result != nil {
		header("Prefer", "With respond-async, the call is stored and answered with 202.", object{"type": "string"})
	}
	if r.streams {
		header("Last-Event-ID", "Resumes a stream after the event with this id.", object{"type": "string"})
	}
	operation["parameters"] = parameters
	return operation
}

func content(mediaType string, schema any) object { return object{mediaType: object{"schema": schema}} }

func (r *route) responses(read bool) object {
	problems := map[int]string{
		http.StatusBadRequest:          "The request is malformed.",
		http.StatusUnauthorized:        "The credentials are missing or invalid.",
		http.StatusForbidden:           "The request is not allowed.",
		http.StatusNotFound:            "Not found.",
		http.StatusUnprocessableEntity: "The request was rejected.",
		http.StatusInternalServerError: "The application has a fault.",
		http.StatusServiceUnavailable:  "The request had no effect. Repeat it after Retry-After.",
		http.StatusGatewayTimeout:      "The outcome is unknown. Repeat the request with the same Idempotency-Key.",
	}
	if !read {
		problems[http.StatusRequestTimeout] = "The body did not arrive in time."
		problems[http.StatusRequestEntityTooLarge] = "The request is too large."
	}
	if r.result == nil {
		problems[http.StatusConflict] = "The request conflicts with the run."
	}
	for _, m := range r.errors {
		problems[m.status] = strings.TrimSpace(problems[m.status] + " " + strconv.Quote(m.detail))
	}
	all := object{}
	for status, description := range problems {
		all[strconv.Itoa(status)] = object{"description": description, "content": content(problemType, &jsonschema.Schema{Ref: "#/components/schemas/Problem"})}
	}
	if r.accepts {
		all["202"] = object{"description": "The request is stored.", "content": content(jsonType, schemaOf(reflect.TypeFor[entity.None]()))}
	}
	if r.result != nil {
		media, description := content(jsonType, r.result), "The result."
		if r.streams {
			media[streamType] = object{"schema": object{"type": "string"}}
			description += " In a stream, it is the data of each unnamed event."
		}
		all["200"] = object{"description": description, "content": media}
	}
	return all
}
