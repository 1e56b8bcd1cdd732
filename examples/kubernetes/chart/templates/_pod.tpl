{{/* The pods of both kinds. docs/kubernetes.md has the reasons for the main settings. */}}
{{- define "parking.pod" -}}
{{- $hasVolume := eq .Values.kind "StatefulSet" -}}
metadata:
  labels:
    {{- $labels := merge (include "parking.selector" . | fromYaml) (include "parking.labels" . | fromYaml) }}
    {{- merge $labels (.Values.podLabels | default dict) | toYaml | nindent 4 }}
  {{- with .Values.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" }}
  {{- with get $.Values $field }}
  {{ $field }}:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  {{- if eq .Values.discovery.kind "kubernetes" }}
  serviceAccountName: {{ .Release.Name | quote }}
  {{- else }}
  automountServiceAccountToken: false
  {{- end }}
  {{- /* Otherwise a service named `unisono` would set UNISONO_PORT. */}}
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
  topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: {{ .Values.spreadOverHosts }}
      labelSelector:
        matchLabels:
          {{- include "parking.selector" . | nindent 10 }}
      {{- if not $hasVolume }}
      # The pods that an update is about to end must not count.
      matchLabelKeys: [pod-template-hash]
      {{- end }}
  {{- /* With that of the container, this meets the Pod Security Standard `restricted`. */}}
  securityContext:
    runAsNonRoot: true
    seccompProfile:
      type: RuntimeDefault
    {{- /* The node may write to the volume, and the kubelet leaves the modes of its files alone. */}}
    fsGroup: 65534
    fsGroupChangePolicy: OnRootMismatch
  volumes:
    - name: key
      secret:
        secretName: {{ include "parking.secret" . }}
        defaultMode: 0440
        items:
          - key: key
            path: key
  containers:
    - name: parking
      image: {{ include "parking.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args: [node, $(UNISONO_NODE), --inspector, {{ printf "%s:4869" .Values.inspectorHost | quote }}]
      # The example leaves when its input ends.
      stdin: true
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop: [ALL]
      ports:
        - name: cluster
          containerPort: {{ include "parking.port" . }}
          protocol: TCP
        - name: cluster-udp
          containerPort: {{ include "parking.port" . }}
          protocol: UDP
        - name: inspector
          containerPort: 4869
          protocol: TCP
      volumeMounts:
        - name: key
          mountPath: /run/parking
          readOnly: true
        {{- if $hasVolume }}
        - name: data
          mountPath: /var/lib/parking
        {{- end }}
      env:
        {{- $tokens := dict "UNISONO_TOKEN" "token" }}
        {{- if ne (include "parking.metricsTokenKey" .) "token" }}
        {{- $tokens = set $tokens "UNISONO_METRICS_TOKEN" (include "parking.metricsTokenKey" .) }}
        {{- end }}
        {{- range $name, $key := $tokens }}
        {{- if not (hasKey $.Values.env $name) }}
        - name: {{ $name }}
          valueFrom:
            secretKeyRef:
              name: {{ include "parking.secret" $ }}
              key: {{ $key | quote }}
        {{- end }}
        {{- end }}
        {{- /* These come before the others, whose values may have `$(POD_NAME)`. */}}
        {{- range $name, $field := dict "POD_NAME" "metadata.name" "UNISONO_NODE" "metadata.name" "UNISONO_BIND" "status.podIP" }}
        {{- if not (hasKey $.Values.env $name) }}
        - name: {{ $name }}
          valueFrom:
            fieldRef:
              fieldPath: {{ $field }}
        {{- end }}
        {{- end }}
        {{- $env := dict "UNISONO_KEY_FILE" "/run/parking/key" "UNISONO_DISCOVERY" (include "parking.discovery" .) }}
        {{- if $hasVolume }}
        {{- /* A directory within the volume, which the node creates for its own user. */}}
        {{- $env = set $env "UNISONO_STORAGE_DATA_DIR" "/var/lib/parking/data" }}
        {{- $env = set $env "UNISONO_FOUNDING_WAIT_FOR_DISKS" "5m" }}
        {{- end }}
        {{- /* `helm upgrade --reuse-values` adds no value that the first installation lacked. */}}
        {{- $env = set $env "UNISONO_DECLARATIVE_ROLES" (toString .Values.declarativeRoles | ne "false" | toString) }}
        {{- $minNodes := required "set minNodes to a majority of the replicas, as in --set minNodes=2" .Values.minNodes }}
        {{- $env = set $env "UNISONO_FOUNDING_MIN_NODES" $minNodes }}
        {{- range $name, $value := mergeOverwrite $env .Values.env }}
        - name: {{ $name | quote }}
          value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
        {{- end }}
      lifecycle:
        {{- /* The example also leaves on SIGTERM, but a failed hook shows as an event of the pod. */}}
        preStop:
          exec:
            command: [unisono, drain]
      startupProbe:
        httpGet:
          path: /alive
          port: inspector
        periodSeconds: 2
        timeoutSeconds: 6
        failureThreshold: {{ div (int .Values.startupSeconds) 2 }}
      readinessProbe:
        httpGet:
          path: /ready
          port: inspector
        periodSeconds: 2
      livenessProbe:
        httpGet:
          path: /alive
          port: inspector
        periodSeconds: 10
        timeoutSeconds: 6
        failureThreshold: 6
      resources:
        {{- toYaml .Values.resources | nindent 8 }}
{{- end }}
