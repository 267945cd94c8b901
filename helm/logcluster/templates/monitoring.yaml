{{- $name := include "logcluster.name" . -}}
{{- /* Alerts and dashboard take one job for one cluster, and releases in two namespaces may have the same name. */}}
{{- $job := printf "%s/%s" .Release.Namespace $name }}
{{- if .Values.metrics.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" $name "labels" .Values.metrics.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "logcluster.selector" . | nindent 6 }}
  endpoints:
    - port: http
      relabelings: [{action: replace, targetLabel: job, replacement: {{ $job }}}]
    {{- range .Values.users }}
    {{- if eq .name (toString $.Values.metrics.user) }}
      {{- $secret := include "logcluster.userSecret" (list $ .) }}
      basicAuth:
        username: {name: {{ toYaml $secret }}, key: username}
        password: {name: {{ toYaml $secret }}, key: password}
    {{- end }}
    {{- end }}
    {{- if .Values.metrics.rabbitmq }}
    - port: prometheus
    {{- end }}
{{- end }}
{{- with include "logcluster.featureService" (list . "metrics") }}
---
{{ . }}
{{- end }}
{{- if .Values.metrics.prometheusRule }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" $name "labels" .Values.metrics.labels) | nindent 2 }}
spec:
  {{- $certificates := .Values.metrics.certificates | default (printf "%s(-.+)?" $name) }}
  {{- $rules := .Files.Get "files/alerts.yaml" }}
  {{- if .Values.metrics.serviceMonitor }}
  {{- /* Only the nodes of this release count. Otherwise each alert comes once for every release, and a cluster that runs hides one that is gone. */}}
  {{- $rules = regexReplaceAll `logcluster_\w+` $rules (printf "${0}{job=%q}" $job) | replace `"}{` `",` }}
  {{- end }}
  {{- $rules | replace `"logcluster(-.+)?"` (quote $certificates) | nindent 2 }}
{{- end }}
{{- if .Values.metrics.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print $name "-dashboard") "labels" (merge (dict "grafana_dashboard" "1") .Values.metrics.labels)) | nindent 2 }}
data:
  logcluster.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
