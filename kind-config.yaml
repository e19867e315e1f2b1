# The cluster of `make up` and `make e2e`: three workers, so that each of three servers has a node of its own.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
kubeadmConfigPatches:
  # Lets the kubelet run on machines that have cgroup v1 only; without effect elsewhere.
  - |
    kind: KubeletConfiguration
    failCgroupV1: false
nodes:
  - role: control-plane
    kubeadmConfigPatches:
      # As on OpenShift: setting an owner reference needs rights on the owner.
      - |
        kind: ClusterConfiguration
        apiServer:
          extraArgs:
            enable-admission-plugins: NodeRestriction,OwnerReferencesPermissionEnforcement
  - role: worker
  - role: worker
  - role: worker
