// pgx prepares and describes each statement, and encodes parameters and results in binary for the types that the server reports.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

type parameters [][2]any

var cases struct {
	Queries []struct {
		Name, SQL  string
		Parameters parameters
		Runs       int
	}
	Errors                                map[string]string
	Inserted                              []parameters
	Insert, Written, CSV, CopyIn, CopyOut string
}

var ctx = context.Background()

// must panics for an error, which fails the current case.
func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func report(name string, body func(*pgx.Conn) any) {
	line := map[string]any{"case": name}
	defer func() {
		if failure := recover(); failure != nil {
			line["failure"] = fmt.Sprint(failure)
		}
		check(json.NewEncoder(os.Stdout).Encode(line))
	}()
	conn := must(pgx.Connect(ctx, "postgresql://postgres@"+os.Args[1]+"/postgres"))
	defer conn.Close(ctx)
	line["result"] = body(conn)
}

func convert(kind string, value any) any {
	if elements, isArray := value.([]any); isArray {
		return mapped(elements, func(element any) any { return convert(strings.TrimSuffix(kind, "[]"), element) })
	}
	text, isText := value.(string)
	if !isText {
		return nil
	}
	switch kind {
	case "bool":
		return text == "true"
	case "int4", "int8":
		return must(strconv.Atoi(text))
	case "float8":
		return must(strconv.ParseFloat(text, 64))
	case "numeric":
		var number pgtype.Numeric
		check(number.Scan(text))
		return number
	case "bytea":
		return must(hex.DecodeString(text))
	case "date":
		return must(time.Parse(time.DateOnly, text))
	case "time":
		return must(time.Parse(time.TimeOnly, text))
	case "timestamp":
		return must(time.Parse(time.DateTime, text))
	}
	return text
}

func mapped[T any](elements []T, transform func(T) any) []any {
	results := []any{}
	for _, element := range elements {
		results = append(results, transform(element))
	}
	return results
}

func (list parameters) values() []any {
	return mapped(list, func(pair [2]any) any { return convert(pair[0].(string), pair[1]) })
}

func format(value any) any {
	switch typed := value.(type) {
	case []any:
		return mapped(typed, format)
	case pgtype.Numeric:
		return must(typed.Value())
	}
	return fmt.Sprintf("%T %#v", value, value)
}

func table(conn *pgx.Conn, sql string, arguments ...any) any {
	rows := must(conn.Query(ctx, sql, arguments...))
	columns := mapped(rows.FieldDescriptions(), func(field pgconn.FieldDescription) any {
		return fmt.Sprint(field.Name, " ", field.DataTypeOID)
	})
	values := must(pgx.CollectRows(rows, func(row pgx.CollectableRow) (any, error) { return format(must(row.Values())), nil }))
	return map[string]any{"columns": columns, "rows": values, "status": rows.CommandTag().String()}
}

func insert(conn *pgx.Conn) any {
	tags := []string{must(conn.Exec(ctx, cases.Insert, cases.Inserted[0].values()...)).String()}
	var batch pgx.Batch
	for _, row := range cases.Inserted[1:] {
		batch.Queue(cases.Insert, row.values()...).Exec(func(tag pgconn.CommandTag) error {
			tags = append(tags, tag.String())
			return nil
		})
	}
	check(pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return tx.SendBatch(ctx, &batch).Close() }))
	return tags
}

func main() {
	check(json.NewDecoder(os.Stdin).Decode(&cases))
	for _, query := range cases.Queries {
		report(query.Name, func(conn *pgx.Conn) any {
			var results []any
			for range query.Runs {
				results = append(results, table(conn, query.SQL, query.Parameters.values()...))
			}
			inText := append([]any{pgx.QueryResultFormats{pgx.TextFormatCode}}, query.Parameters.values()...)
			return append(results, table(conn, query.SQL, inText...))
		})
	}
	for state, sql := range cases.Errors {
		report("error "+state, func(conn *pgx.Conn) any {
			var failure *pgconn.PgError
			if err := conn.QueryRow(ctx, sql).Scan(nil); !errors.As(err, &failure) {
				panic(fmt.Sprint("not an error from the server: ", err))
			}
			return []any{failure.Code, table(conn, "SELECT 1 AS one")}
		})
	}
	report("ping", func(conn *pgx.Conn) any { check(conn.Ping(ctx)); return true })
	report("insert", insert)
	// `Conn.CopyFrom` uses the binary format, and Ottla's COPY supports CSV.
	report("copy in", func(conn *pgx.Conn) any {
		return must(conn.PgConn().CopyFrom(ctx, strings.NewReader(cases.CSV), cases.CopyIn)).String()
	})
	report("copy out", func(conn *pgx.Conn) any {
		var text strings.Builder
		tag := must(conn.PgConn().CopyTo(ctx, &text, cases.CopyOut))
		return []any{tag.String(), strings.Split(text.String(), "\n")}
	})
	report("written", func(conn *pgx.Conn) any { return table(conn, cases.Written) })
}
