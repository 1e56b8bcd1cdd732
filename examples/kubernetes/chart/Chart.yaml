apiVersion: v2
name: parking-lot
description: The example parking_lot of unisono. Copy this chart for a program of your own.
type: application
version: 0.3.0
kubeVersion: ">=1.27.0-0"
