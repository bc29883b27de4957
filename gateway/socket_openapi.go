package gateway

import (
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// frames returns the schemas of the calls, views and pushes. Each group of them passes through wrap.
func (s *socketRoute) frames(c *components, wrap func(object) object) object {
	calls, views, pushes := object{}, object{}, object{}
	for name, o := range s.calls {
		calls[name] = wrap(object{"arg": c.use(o.argument), "result": c.use(o.result)})
	}
	for _, o := range s.watched {
		views[o.Name] = c.use(o.result)
	}
	for name, o := range s.pushes {
		pushes[name] = c.use(o.result)
	}
	return wrap(object{"calls": wrap(calls), "views": wrap(views), "pushes": wrap(pushes)})
}

// describe adds the frames to a route's operation. OpenAPI has no form for them, so they are an extension.
func (s *socketRoute) describe(c *components, operation object) {
	refusal := func(description string) object {
		return object{"description": description, "content": content(problemType, c.use(problemSchema))}
	}
	operation["description"] = "A WebSocket with JSON text frames. `x-socket` lists its calls, watched views and pushes."
	operation["x-socket"] = s.frames(c, func(group object) object { return group })
	operation["responses"] = object{
		"101": object{"description": "The socket is open. A later problem closes it with the code 4000 + its status."},
		"403": refusal("The request comes from another origin."),
		"426": refusal("The request is not a WebSocket handshake over HTTP/1.1."),
		"503": refusal("Too many sockets and streams are open."),
	}
}

// collect makes components of the types in the frames.
func (s *socketRoute) collect(c *components) {
	for _, o := range s.all {
		if o.argument != nil {
			c.collect(o.argument, o.argument.lenient)
		}
		c.collect(o.result, true)
	}
}

// addSocketSchemas describes each socket as a component too, because generators ignore extensions. That of the operation
// "room.socket" is RoomSocket, and is the type argument of the JavaScript client.
func addSocketSchemas(schemas object, c *components, routes []*route, ids map[*route]string) {
	taken := map[string]bool{}
	for name := range schemas {
		taken[foldName(name)] = true
	}
	for _, r := range routes {
		if r.socket == nil {
			continue
		}
		name := identifier(ids[r])
		for taken[foldName(name)] {
			name += "Frames"
		}
		schemas[name], taken[foldName(name)] = r.socket.frames(c, objectWith), true
	}
}

// objectWith returns the schema of an object with exactly these properties.
func objectWith(properties object) object {
	schema := object{"type": "object", "properties": properties, "additionalProperties": false}
	if len(properties) > 0 {
		schema["required"] = sorting.Keys(properties)
	}
	return schema
}
