dependencies:
  - go-nocgo=1.26.3
  - shellcheck=0.11.0
