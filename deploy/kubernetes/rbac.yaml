apiVersion: v1
kind: ServiceAccount
metadata:
  name: troupe
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: troupe
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list]
  - apiGroups: [apps]
    resources: [replicasets]
    verbs: [get]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update, list, delete] # list and delete only serve to remove obsolete leases
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: troupe
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: troupe
subjects:
  - kind: ServiceAccount
    name: troupe
