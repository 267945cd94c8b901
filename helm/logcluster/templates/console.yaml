{{- if (.Values.console).service }}
{{- if not .Values.console.enabled }}{{ fail "console.service requires console.enabled=true." }}{{ end }}
apiVersion: v1
kind: Service
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print (include "logcluster.name" .) "-console")) | nindent 2 }}
spec:
  type: {{ .Values.console.service }}
  # A session lives in one node.
  sessionAffinity: ClientIP
  selector: {{- include "logcluster.selector" . | nindent 4 }}
    app.kubernetes.io/component: node
  ports:
    - {name: {{ if include "logcluster.consoleHasTls" . }}https{{ else }}http{{ end }}, port: 9292}
{{- end }}
