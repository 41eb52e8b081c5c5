apiVersion: v2
name: cairn-csi
description: Volumes for pods in an existing Cairn cluster
version: 0.2.0
kubeVersion: ">=1.26.0-0"
