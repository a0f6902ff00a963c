apiVersion: v2
name: sotto
description: Encrypted cluster membership and failure detection
type: application
version: 0.9.0
appVersion: 0.9.0
