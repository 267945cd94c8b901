{{- with (.Values.amqp).listener }}
{{- $amqp := include "logcluster.amqp" $ | fromYaml }}
# Any node serves any queue, so one address is enough.
apiVersion: v1
kind: Service
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print (include "logcluster.name" $) "-amqp")) | nindent 2 }}
spec:
  type: {{ $.Values.amqp.service | default "ClusterIP" }}
  selector: {{- include "logcluster.selector" $ | nindent 4 }}
    app.kubernetes.io/component: node
  ports:
    {{- range $name, $port := $amqp.ports }}
    - {name: {{ $name }}, port: {{ $port }}}
    {{- end }}
{{- end }}
