"""Sets up environments: .venv, a Kubernetes cluster with a zone, and hypervisors."""
