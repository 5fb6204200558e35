apiVersion: v2
name: tombolo
description: Offers the free capacity of a Kubernetes cluster to partners, under signed contracts
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.20.0-0"
