{{- if (.Values.schemaRegistry).enabled }}
# Any node serves any call, so one address is enough.
apiVersion: v1
kind: Service
metadata: {{- include "logcluster.metadata" (dict "root" . "name" (print (include "logcluster.name" .) "-schemas")) | nindent 2 }}
spec:
  selector: {{- include "logcluster.selector" . | nindent 4 }}
    app.kubernetes.io/component: node
  ports:
    - {name: schemas, port: 8081}
{{- end }}
