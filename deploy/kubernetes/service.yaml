apiVersion: v1
kind: Service
metadata:
  name: dadbot
spec:
  selector:
    app: dadbot
  ports:
    - name: http
      port: 80
      targetPort: http
