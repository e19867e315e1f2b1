# What tests wait for comes sooner than on a node that must serve thousands of pods.
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
# A Secret that changed is in the pods' volumes after this and not after a minute.
syncFrequency: 10s
# A server that was killed again and again is started again at once.
crashLoopBackOff:
  maxContainerRestartPeriod: 2s
