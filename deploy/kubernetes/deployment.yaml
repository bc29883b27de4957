apiVersion: apps/v1
kind: Deployment
metadata:
  name: troupe
spec:
  replicas: 3
  selector:
    matchLabels:
      app: troupe
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app: troupe
    spec:
      serviceAccountName: troupe
      # Covers the preStop sleep, 15 s for requests, 28 s for the leave and 4 s to flush.
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          # Spread each revision by itself, because the old pods are about to go.
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels:
              app: troupe
      containers:
        - name: troupe
          image: troupe
          args:
            - node
            - "0"
            - -name=$(POD_NAME)
            - -version=k8s:$(POD_NAME)
            - -seeds=k8s:app=troupe
            - -listen=[$(POD_IP)]:25520
            - -http=:8080
            - -manage=:8551
            - -secret-file=/etc/troupe/secret
            - -manage-token-file=/etc/troupe-manage/token
            - -manage-require-token
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            # The collector works harder near this size. Keep it at about 80% of the memory limit.
            - name: GOMEMLIMIT
              value: 400MiB
            # Optional only for DadBot, which runs without a store.
            - name: TROUPE_STORE
              valueFrom:
                secretKeyRef: {name: troupe-store, key: url, optional: true}
          ports:
            - {name: http, containerPort: 8080}
            - {name: manage, containerPort: 8551}
            - {name: cluster, containerPort: 25520}
          startupProbe:
            httpGet: {path: /startup, port: manage}
            periodSeconds: 2
            failureThreshold: 150
          readinessProbe:
            httpGet: {path: /ready, port: manage}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /alive, port: manage}
            timeoutSeconds: 5
          lifecycle:
            # Keep serving until the Service has stopped sending requests here.
            preStop:
              sleep:
                seconds: 5
          resources:
            # A pod that uses more memory than it has requested is among the first to be evicted.
            requests: {cpu: 250m, memory: 512Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: link, mountPath: /etc/troupe, readOnly: true}
            - {name: manage, mountPath: /etc/troupe-manage, readOnly: true}
      volumes:
        - name: link
          secret:
            secretName: troupe-link
        - name: manage
          secret:
            secretName: troupe-manage
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: troupe
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app: troupe
