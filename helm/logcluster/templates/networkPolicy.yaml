{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (include "logcluster.name" .)) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "logcluster.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The nodes themselves, and the jobs of this chart.
    - from: [{podSelector: {matchLabels: {app.kubernetes.io/instance: {{ include "logcluster.instance" . | toYaml }}}}}]
    - ports:
        {{- range .Values.listeners }}
        - {port: {{ .port }}}
        {{- end }}
        - {port: 9464}
        {{- range include "logcluster.features" . | fromJsonArray }}
        {{- range .ports }}
        - {port: {{ . }}}
        {{- end }}
        {{- end }}
        {{- if (.Values.console).service }}
        - {port: 9292}
        {{- end }}
      {{- with .Values.networkPolicy.from }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
