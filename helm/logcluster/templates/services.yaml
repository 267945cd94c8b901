{{- $name := include "logcluster.name" . -}}
# Gives each pod a name of its own, from its start on.
apiVersion: v1
kind: Service
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print $name "-nodes")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "logcluster.selector" . | nindent 4 }}
  ports:
    {{- range include "logcluster.links" $ | fromJsonArray }}
    - {name: {{ lower .prefix }}replication, port: {{ .replication }}}
    - {name: {{ lower .prefix }}controller, port: {{ .controller }}}
    {{- end }}
    - {name: http, port: 9464}
---
# The address that clients within the Kubernetes cluster connect to first.
apiVersion: v1
kind: Service
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" $name) | nindent 2 }}
spec:
  selector: {{- include "logcluster.selector" . | nindent 4 }}
    app.kubernetes.io/component: node
  ports:
    {{- range .Values.listeners }}
    {{- if eq .type "internal" }}
    - {name: {{ lower .name | toYaml }}, port: {{ .port }}}
    {{- end }}
    {{- end }}
{{- range $listener := .Values.listeners }}
{{- if ne .type "internal" }}
{{- $annotations := .annotations | default dict | toJson }}
{{- $port := int (.nodePort | default .port) }}
---
# The address that clients outside connect to first, and one for each node unless it is a gateway.
apiVersion: v1
kind: Service
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print $name "-" .name) "annotations" (replace "{id}" "bootstrap" $annotations | fromJson)) | nindent 2 }}
spec:
  type: {{ get (dict "nodePort" "NodePort" "loadBalancer" "LoadBalancer" "ingress" "ClusterIP") .type }}
  {{- with .service }}{{ toYaml . | nindent 2 }}{{ end }}
  selector: {{- include "logcluster.selector" $ | nindent 4 }}
    app.kubernetes.io/component: node
  ports:
    - name: {{ lower .name | toYaml }}
      port: {{ .port }}
      targetPort: {{ .port }}
      {{- with .nodePort }}
      nodePort: {{ . }}
      {{- end }}
{{- range $id := until (ternary (int $.Values.replicas) 0 (not .gateway)) }}
---
apiVersion: v1
kind: Service
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (printf "%s-%s-%d" $name $listener.name $id) "annotations" (replace "{id}" (toString $id) $annotations | fromJson)) | nindent 2 }}
spec:
  type: {{ get (dict "nodePort" "NodePort" "loadBalancer" "LoadBalancer" "ingress" "ClusterIP") $listener.type }}
  {{- with $listener.service }}{{ toYaml . | nindent 2 }}{{ end }}
  # A client that knows the node also finds it while it starts or stops.
  publishNotReadyAddresses: true
  selector: {{- include "logcluster.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ include "logcluster.pod" (list $ $id) | toYaml }}
  ports:
    - name: {{ lower $listener.name | toYaml }}
      port: {{ if eq $listener.type "ingress" }}{{ add $port 1 $id }}{{ else }}{{ $listener.port }}{{ end }}
      targetPort: {{ $listener.port }}
      {{- with $listener.nodePort }}
      nodePort: {{ add . 1 $id }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
