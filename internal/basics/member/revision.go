package member

// RevisionInfix stands between the revision and the hash of the pod template, in an AppVersion that
// comes from Kubernetes. Releases that do not know it still order such versions by their revisions.
const RevisionInfix = ".0.0+k8s."
