dependencies:
  - shellcheck=0.11.0
