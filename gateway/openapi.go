package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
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

// routeDoc is what only the OpenAPI document says about a route.
type routeDoc struct {
	name, summary string
	security      []SecurityScheme // nil for that of the API
}

var nameSyntax = regexp.MustCompile(`^[A-Za-z][\w.-]*$`)

// Name sets a route's operationId in the OpenAPI document, after which generators name its function. It must be
// unique in the API. The default is the type and the method, as in "wallet.deposit".
func Name(operationID string) Option {
	return func(r *route) {
		if !nameSyntax.MatchString(operationID) {
			r.refuse("a Name begins with a letter, and has only letters, digits, _ - and dots")
		}
		r.doc.name = operationID
	}
}

// Summary describes a route in the OpenAPI document, and so in the comments of generated clients.
func Summary(text string) Option { return func(r *route) { r.doc.summary = text } }

// checkDocument refuses a new route whose name is taken.
func (a *API) checkDocument(r *route) {
	for _, other := range a.allRoutes() {
		if r.doc.name != "" && foldName(r.doc.name) == foldName(other.doc.name) {
			r.refuse("its Name is that of " + other.pattern)
		}
	}
}

// foldName makes the names equal that a generator may turn into the same identifier.
func foldName(name string) string { return strings.ToLower(identifier(name)) }

func (a *API) allRoutes() (routes []*route) {
	for _, p := range a.paths {
		for _, verb := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
			if r := p.routes[verb]; r != nil {
				routes = append(routes, r)
			}
		}
	}
	return routes
}

// operationIDs numbers the default names that are taken.
func operationIDs(routes []*route) map[*route]string {
	ids, taken := map[*route]string{}, map[string]bool{}
	for _, r := range routes {
		ids[r], taken[foldName(r.doc.name)] = r.doc.name, true
	}
	for _, r := range routes {
		if r.doc.name != "" {
			continue
		}
		name := r.call.Type + "." + r.call.Method
		if r.queries { // its method is a path
			name = strings.NewReplacer("/", ".", "{", "", "}", "").Replace(r.call.Type + r.call.Method)
		}
		id := name
		for n := 2; taken[foldName(id)]; n++ {
			id = fmt.Sprint(name, "#", n)
		}
		ids[r], taken[foldName(id)] = id, true
	}
	return ids
}

func (a *API) describe() ([]byte, error) {
	routes := a.allRoutes()
	c, ids, schemes := newComponents(routes), operationIDs(routes), securitySchemes{}
	paths := map[string]object{}
	for _, r := range routes {
		operation := r.describe(c)
		operation["operationId"] = ids[r]
		if r.doc.security != nil {
			operation["security"] = schemes.require(r.doc.security)
		} else if len(a.Security) > 0 { // some generators ignore a requirement of the whole document
			operation["security"] = schemes.require(a.Security)
		}
		verb, path, _ := strings.Cut(r.pattern, " ")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(verb)] = operation
	}
	schemas := c.describeAll()
	addSocketSchemas(schemas, c, routes, ids)
	return json.MarshalIndent(object{
		"openapi":    "3.1.0",
		"info":       object{"title": a.Title, "version": a.Version},
		"servers":    []object{{"url": "."}}, // relative to the document, so it holds under any prefix
		"paths":      paths,
		"components": object{"schemas": schemas, "securitySchemes": schemes},
	}, "", "  ")
}

func isRead(r *route) bool { return strings.HasPrefix(r.pattern, http.MethodGet) }

func hasBody(r *route) bool {
	return !isRead(r) && !r.isAllFromPath() && (r.argument.form != structForm || len(r.sentFields()) > 0)
}

// describeBody leaves out the fields that are in the path. Such a body is not the component of its type.
func (r *route) describeBody(c *components) object {
	if len(r.fromPath) == 0 {
		return c.use(r.argument)
	}
	sent := *r.argument
	sent.fields = r.sentFields()
	return c.describe(&sent)
}

func (r *route) describeWildcard(c *components, name string) object {
	if !slices.Contains(r.fromPath, name) {
		return object{"type": "string", "minLength": 1}
	}
	f := r.pathField(name)
	return c.describeField(f, f.schema.target())
}

func (r *route) describe(c *components) object {
	operation := object{"tags": []string{r.call.Type}, "parameters": r.parameters(c), "responses": r.responses(c)}
	if hasBody(r) {
		required := r.argument.form != structForm || slices.ContainsFunc(r.sentFields(), func(f *field) bool { return f.required })
		operation["requestBody"] = object{"required": required, "content": content(jsonType, r.describeBody(c))}
	}
	if r.doc.summary != "" {
		operation["summary"] = r.doc.summary
	}
	if r.async {
		// As a parameter and a response, this would make the result of every call a union.
		operation["description"] = "With the header `Prefer: respond-async`, the call is stored and answered with 202 and no result."
	}
	if r.socket != nil {
		r.socket.describe(c, operation)
	}
	return operation
}

func (r *route) parameters(c *components) []object {
	all := []object{}
	for _, wildcard := range r.path.wildcards {
		all = append(all, object{"name": wildcard, "in": "path", "required": true, "schema": r.describeWildcard(c, wildcard)})
	}
	if isRead(r) {
		for _, f := range r.sentFields() {
			all = append(all, object{"name": f.name, "in": "query", "required": f.required, "schema": c.describeField(f, f.schema.target())})
		}
	}
	header := func(name, description string, schema object) {
		all = append(all, object{"name": name, "in": "header", "description": description, "schema": schema})
	}
	if r.keyed {
		header("Idempotency-Key", "A repeat with the same key gets the first result.", object{"type": "string", "minLength": 1, "maxLength": maxKey})
	}
	if r.streams {
		header("Last-Event-ID", "Resumes a stream after the event with this id.", object{"type": "string"})
	}
	if r.takesCursorParameter() {
		const description = "Resumes a stream like Last-Event-ID, which a new EventSource cannot send. The header takes precedence."
		all = append(all, object{"name": cursorParameter, "in": "query", "description": description, "schema": object{"type": "string"}})
	}
	return all
}

func content(mediaType string, schema object) object {
	return object{mediaType: object{"schema": schema}}
}

func (r *route) responses(c *components) object {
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
	if !isRead(r) {
		problems[http.StatusRequestTimeout] = "The body did not arrive in time."
		problems[http.StatusRequestEntityTooLarge] = "The request is too large."
		problems[http.StatusUnsupportedMediaType] = "The Content-Encoding is not supported."
	}
	if r.result == nil || r.waits {
		problems[http.StatusConflict] = "The request conflicts with the run."
	}
	if r.unique {
		problems[http.StatusConflict] = "A value that must be unique is already in use."
	}
	if r.chunks {
		problems[http.StatusGone] = "The next chunks were dropped. The query `from=oldest` begins at the oldest that is kept."
	}
	for _, m := range r.errors {
		problems[m.status] = strings.TrimSpace(problems[m.status] + " " + strconv.Quote(m.detail))
	}
	all := object{}
	for status, description := range problems {
		all[strconv.Itoa(status)] = object{"description": description, "content": content(problemType, c.use(problemSchema))}
	}
	if r.result == nil || r.waits {
		all["202"] = r.accepted(c)
	}
	if r.result == nil {
		return all
	}
	media, description := content(jsonType, c.use(r.result)), "The result."
	if r.streams {
		media[streamType] = media[jsonType] // another schema would make the result a union
		description += " In a stream, it is the data of each unnamed event."
	}
	if r.chunks {
		delete(media, jsonType)
		description = "Each unnamed event has a chunk. The event `step` names the step of those that follow, `reset` one whose chunks so far are void, and `end` is the last."
	}
	all["200"] = object{"description": description, "content": media}
	return all
}

// accepted describes a 202. Beside a result it has no content, which would make that result a union.
func (r *route) accepted(c *components) object {
	response := object{"description": "The request is stored.", "content": content(jsonType, c.use(noneSchema))}
	if r.waits {
		response = object{"description": "The run goes on. Repeat the request to wait again, or follow Location."}
	}
	if r.starts {
		response["headers"] = object{"Location": object{"description": "The URL of the run's status, if a route has it.", "schema": object{"type": "string"}}}
	}
	return response
}
