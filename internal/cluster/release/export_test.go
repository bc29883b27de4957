package release

// Next lets tests close the gate with releases that can share a cluster.
var Next = Number{0, 15}
