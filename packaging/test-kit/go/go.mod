module ottlatest

go 1.22
