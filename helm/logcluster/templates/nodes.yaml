{{- $name := include "logcluster.name" . -}}
{{- $first := int (include "logcluster.firstController" .) -}}
{{- $sets := list (dict "suffix" "" "id" 0 "replicas" .Values.replicas "size" .Values.persistence.size "resources" .Values.resources) -}}
{{- if .Values.controllers.replicas -}}
{{- $sets = append $sets (dict "suffix" "-controller" "id" $first "replicas" .Values.controllers.replicas "size" .Values.controllers.size "resources" .Values.controllers.resources) -}}
{{- end -}}
{{- range $sets }}
{{- $suffix := .suffix }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print $name .suffix)
  "annotations" (dict "logcluster/between-nodes" $.Values.security.betweenNodes "logcluster/replicas" (toString .replicas))) | nindent 2 }}
spec:
  replicas: {{ ternary 0 .replicas $.Values.stopped }}
  serviceName: {{ $name }}-nodes
  # No node of a new cluster is ready before a majority runs, so they start together and not in order. Restarts are still one by one.
  podManagementPolicy: Parallel
  ordinals: {start: {{ .id }}}
  selector:
    matchLabels: {{- include "logcluster.selector" $ | nindent 6 }}
      app.kubernetes.io/component: node{{ .suffix }}
  template:
    {{- /* A changed configuration restarts the nodes. */}}
    {{- $digest := include "logcluster.properties" (list $ .id) | sha256sum | trunc 16 }}
    metadata: {{- include "logcluster.podMetadata" (dict "root" $
      "labels" (merge (dict "app.kubernetes.io/component" (print "node" .suffix)) $.Values.podLabels)
      "annotations" (merge (dict "logcluster/config" $digest) $.Values.podAnnotations)) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "logcluster.serviceAccount" $ | toYaml }}
      terminationGracePeriodSeconds: {{ int $.Values.terminationGracePeriodSeconds }}
      {{- include "logcluster.placement" $ | nindent 6 }}
      {{- with $.Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- range uniq (list $.Values.topologySpread.key "kubernetes.io/hostname") }}
        - maxSkew: 1
          topologyKey: {{ toYaml . }}
          whenUnsatisfiable: {{ $.Values.topologySpread.whenUnsatisfiable }}
          labelSelector:
            matchLabels: {{- include "logcluster.selector" $ | nindent 14 }}
              app.kubernetes.io/component: node{{ $suffix }}
        {{- end }}
      containers:
        - name: logcluster
          image: {{ include "logcluster.image" $ | toYaml }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          args: [/etc/logcluster/$(POD_NAME).properties]
          env: {{- include "logcluster.env" $ | nindent 12 }}
            # For "kubectl exec", which then needs no address.
            - {name: LOGCLUSTER_BOOTSTRAP, value: "{{ $name }}-nodes.{{ $.Release.Namespace }}.svc:{{ include "logcluster.dialed" (list $ "replication") }}"}
            {{- with ($.Values.console).oidcSecret }}
            - name: LOGCLUSTER_LOGCLUSTER_CONSOLE_OIDC_CLIENT_SECRET
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: clientSecret}}
            {{- end }}
            {{- /* Only brokers use the bucket. */}}
            {{- if and ($.Values.backup).keySecret (lt (int .id) $first) }}
            - name: LOGCLUSTER_LOGCLUSTER_BACKUP_KEY
              valueFrom: {secretKeyRef: {name: {{ quote $.Values.backup.keySecret }}, key: key}}
            {{- end }}
            {{- if and ($.Values.bucket).secret (lt (int .id) $first) }}
            {{- $keys := list }}
            {{- range compact (list $.Values.bucket.url ($.Values.backup).url) }}
            {{- $keys = concat $keys (ternary (list "AZURE_STORAGE_CONNECTION_STRING") (list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY") (hasPrefix "azure:" .)) }}
            {{- end }}
            {{- range uniq $keys }}
            - name: {{ . }}
              valueFrom: {secretKeyRef: {name: {{ quote $.Values.bucket.secret }}, key: {{ . }}}}
            {{- end }}
            {{- end }}
            {{- if include "logcluster.hasRacks" $ }}
            # Kubernetes copies the label from the machine to the pod.
            - name: LOGCLUSTER_BROKER_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ $.Values.topologySpread.key }}']"}}
            {{- end }}
          {{- with $.Values.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            {{- if lt (int .id) $first }}
            {{- range include "logcluster.links" $ | fromJsonArray }}
            - {name: {{ lower .prefix }}replication, containerPort: {{ .replication }}}
            {{- end }}
            {{- range $.Values.listeners }}
            - {name: {{ lower .name | toYaml }}, containerPort: {{ .port }}}
            {{- end }}
            {{- end }}
            {{- range include "logcluster.links" $ | fromJsonArray }}
            - {name: {{ lower .prefix }}controller, containerPort: {{ .controller }}}
            {{- end }}
            - {name: http, containerPort: 9464}
          {{- range $probe := list "startupProbe" "livenessProbe" "readinessProbe" }}
          {{- with get $.Values $probe }}
          {{ $probe }}: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- end }}
          lifecycle:
            # Waits until the others can do without this node: their replicas have caught up after the last restart. If all nodes wait, the release is being removed.
            preStop:
              {{- $wait := min 600 (max (div $.Values.terminationGracePeriodSeconds 2) (sub $.Values.terminationGracePeriodSeconds 60)) }}
              {{- if $.Values.security.acls }}
              # The node does not know the kubelet's address, and lets no stranger announce its stop.
              exec: {command: [logctl, health, --announce-stop, "9464", --wait, "{{ max 1 $wait }}s"]}
              {{- else }}
              httpGet: {path: "/health/safe-to-stop?wait={{ $wait }}", port: http}
              {{- end }}
          securityContext: {{- include "logcluster.containerSecurity" $ | nindent 12 }}
          resources: {{- toYaml .resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/logcluster}
            - {name: config, mountPath: /etc/logcluster, readOnly: true}
            {{- include "logcluster.tlsMount" $ | nindent 12 }}
            {{- with $.Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- include "logcluster.tlsVolume" $ | nindent 8 }}
        - {name: config, configMap: {name: {{ toYaml $name }}}}
        {{- with $.Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if not $.Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
  {{- else if $.Values.persistence.existingClaim }}
        - {name: data, persistentVolumeClaim: {claimName: {{ toYaml $.Values.persistence.existingClaim }}}}
  {{- else }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.persistence.storageClass }}
        storageClassName: {{ toYaml . }}
        {{- end }}
        resources: {requests: {storage: {{ .size }}}}
  {{- end }}
{{- end }}
