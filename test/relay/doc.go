// Package relay tests whole nodes whose links pass through the database.
package relay
