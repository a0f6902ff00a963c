apiVersion: v2
name: sotto
description: Encrypted cluster membership and failure detection
type: application
version: 0.10.0
appVersion: 0.10.0
