package gateway

import "maps"

// A SecurityScheme tells generated clients how to send credentials. It only appears in the OpenAPI document:
// the API's own function still checks each request.
type SecurityScheme struct {
	// Name identifies the scheme in the document, and in generated code.
	Name string
	// Definition is OpenAPI's Security Scheme Object. Write it yourself for OAuth 2 or OpenID Connect.
	Definition map[string]any
}

// BearerAuth is the scheme of the header "Authorization: Bearer TOKEN".
func BearerAuth() SecurityScheme {
	return SecurityScheme{"bearerAuth", object{"type": "http", "scheme": "bearer"}}
}

// HeaderAuth is the scheme of a key in the named header, such as X-API-Key.
func HeaderAuth(header string) SecurityScheme {
	return SecurityScheme{"header" + identifier(header), object{"type": "apiKey", "in": "header", "name": header}}
}

// CookieAuth is the scheme of a session in the named cookie.
func CookieAuth(cookie string) SecurityScheme {
	return SecurityScheme{"cookie" + identifier(cookie), object{"type": "apiKey", "in": "cookie", "name": cookie}}
}

// Security replaces [API.Security] for one route. Without schemes, the document says that the route needs no
// credentials. It does not change who may call the route.
func Security(schemes ...SecurityScheme) Option {
	return func(r *route) { r.doc.security = append([]SecurityScheme{}, schemes...) }
}

// securitySchemes has the definitions of the schemes that a document uses, by name.
type securitySchemes object

// require returns the requirement that any one of the schemes is used.
func (defined securitySchemes) require(schemes []SecurityScheme) []object {
	alternatives := []object{}
	for _, s := range schemes {
		defined[s.Name] = maps.Clone(s.Definition)
		alternatives = append(alternatives, object{s.Name: []string{}})
	}
	return alternatives
}
