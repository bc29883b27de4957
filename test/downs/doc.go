// Package downs checks that an operator's down or a replaced node does not lead to two owners.
package downs
