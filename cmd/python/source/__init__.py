"""A client for sottod's admin API. It needs only Python 3.11, so you can copy this file.

docs/reference/python.md is its manual. Responses are the dictionaries of docs/reference/api.md,
and the types below list their main keys. A Client is safe to share between threads and across
fork().
"""
