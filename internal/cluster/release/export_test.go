package release

// V014 lets tests close the gate with releases that can share a cluster.
var V014 = Number{0, 14}
