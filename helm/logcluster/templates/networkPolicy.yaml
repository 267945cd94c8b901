{{- /*
Three rules admit traffic to the nodes: the release's own pods to all ports, clients within Kubernetes to the client ports, and any source
to the ports that a Service exposes. networkPolicy.from restricts the last two.
*/}}
{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $name := include "logcluster.name" . }}
{{- /* Earlier charts admitted every namespace. The annotation shows that this release's clients already pass the policy. */}}
{{- $marker := "logcluster/closed-by-default" }}
{{- $isChosen := or $policy.from (kindIs "slice" $policy.namespaces) }}
{{- if and .Release.IsUpgrade (not $isChosen) }}
{{- $mayRun := or (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) (not (lookup "apps/v1" "StatefulSet" .Release.Namespace "")) }}
{{- if and $mayRun (not (dig "metadata" "annotations" $marker "" (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace $name))) }}
{{- fail (printf "This upgrade would block clients and monitoring outside the namespace %s. List their namespaces, as in --set 'networkPolicy.namespaces={shop,monitoring}'. Use {%s} to admit no other namespace, or {*} to admit all." .Release.Namespace .Release.Namespace) }}
{{- end }}
{{- end }}
{{- $ports := include "logcluster.clientPorts" . | fromJsonArray }}
{{- $namespaces := $policy.namespaces | default list }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" $name "annotations" (dict $marker "true")) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "logcluster.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {matchLabels: {app.kubernetes.io/instance: {{ include "logcluster.instance" . | toYaml }}}}}]
    - ports:
        {{- range $ports }}
        - {port: {{ .port }}}
        {{- end }}
      from:
        {{- $policy.from | default (list (dict "podSelector" dict)) | toYaml | nindent 8 }}
        {{- if has "*" $namespaces }}
        - namespaceSelector: {}
        {{- else if $namespaces }}
        - namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: {{ toStrings $namespaces | toJson }}}]}
        {{- end }}
    {{- $exposed := list }}
    {{- range $ports }}{{ if .isExposed }}{{ $exposed = append $exposed (dict "port" .port) }}{{ end }}{{ end }}
    {{- if and $exposed (not $policy.from) }}
    - ports: {{- toYaml $exposed | nindent 8 }}
    {{- end }}
{{- end }}
