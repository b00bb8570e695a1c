module ottlatest

go 1.27
