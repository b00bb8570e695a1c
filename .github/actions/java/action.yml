name: Install Java
description: Installs the JDK and Maven. It needs an older Maven, which downloads the new one.
runs:
  using: composite
  steps:
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - shell: bash
      env:
        VERSION: 3.10.3
      run: |
        cd "$RUNNER_TEMP"
        mvn --batch-mode --quiet dependency:unpack -DoutputDirectory=. \
          "-Dartifact=org.apache.maven:apache-maven:$VERSION:tar.gz:bin"
        echo "$PWD/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
