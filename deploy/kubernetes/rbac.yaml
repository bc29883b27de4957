apiVersion: v1
kind: ServiceAccount
metadata:
  name: dadbot
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dadbot
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dadbot
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dadbot
subjects:
  - kind: ServiceAccount
    name: dadbot
