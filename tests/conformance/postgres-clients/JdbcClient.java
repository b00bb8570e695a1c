import com.google.gson.Gson;
import java.io.InputStreamReader;
import java.io.StringReader;
import java.io.StringWriter;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.sql.Array;
import java.sql.Connection;
import java.sql.Date;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.sql.Statement;
import java.sql.Timestamp;
import java.time.LocalTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.postgresql.PGConnection;
import org.postgresql.copy.CopyManager;

/** PostgreSQL's JDBC driver, with one connection for each case. */
public final class JdbcClient {
    record Query(String name, String sql, List<List<Object>> parameters, int runs) {}

    record Cases(List<Query> queries, Map<String, String> errors, List<String> relations, String orders, String insert,
            List<List<List<Object>>> inserted, String written, String csv, String copyIn, String copyOut) {}

    interface Case {
        Object run(Connection connection) throws Exception;
    }

    private static final Gson GSON = new Gson();
    private static String url;

    public static void main(String[] arguments) {
        url = "jdbc:postgresql://" + arguments[0] + "/postgres?user=postgres";
        Cases cases = GSON.fromJson(new InputStreamReader(System.in, StandardCharsets.UTF_8), Cases.class);
        cases.queries().forEach(query -> report(query.name(), connection -> select(connection, query)));
        cases.errors().forEach((state, sql) -> report("error " + state, connection -> fail(connection, sql)));
        report("fetch size", connection -> {
            connection.setAutoCommit(false);
            Statement statement = connection.createStatement();
            statement.setFetchSize(10);
            ResultSet suspended = statement.executeQuery(cases.orders());
            Object results = List.of(table(connection, "SELECT 1 AS one"), table(suspended));
            connection.commit();
            return results;
        });
        report("max rows", connection -> {
            Statement statement = connection.createStatement();
            statement.setMaxRows(3);
            return List.of(table(statement.executeQuery(cases.orders())), table(connection, cases.orders()));
        });
        report("insert", connection -> insert(connection, cases));
        report("copy in", connection -> copier(connection).copyIn(cases.copyIn(), new StringReader(cases.csv())));
        report("copy out", connection -> {
            StringWriter text = new StringWriter();
            return List.of(copier(connection).copyOut(cases.copyOut(), text), text.toString().lines().toList());
        });
        report("written", connection -> table(connection, cases.written()));
        browse(cases.relations());
    }

    private static void browse(List<String> relations) {
        // Connection pools call these methods.
        report("session", connection ->
                List.of(connection.isValid(0), connection.getSchema(), connection.getCatalog(), connection.getTransactionIsolation()));
        report("schemas", connection -> columns(connection.getMetaData().getSchemas(), "TABLE_SCHEM"));
        String[] kinds = {"TABLE", "VIEW", "MATERIALIZED VIEW"};
        report("tables", connection ->
                columns(connection.getMetaData().getTables(null, "public", "%", kinds), "TABLE_SCHEM", "TABLE_NAME", "TABLE_TYPE"));
        report("primary keys", connection -> columns(connection.getMetaData().getPrimaryKeys(null, "public", "customers"), "COLUMN_NAME"));
        for (String relation : relations) {
            report("columns " + relation, connection -> columns(connection.getMetaData().getColumns(null, "public", relation, "%"),
                    "ORDINAL_POSITION", "COLUMN_NAME", "DATA_TYPE", "TYPE_NAME", "COLUMN_SIZE", "DECIMAL_DIGITS"));
        }
        report("metadata before execution", connection -> {
            PreparedStatement statement = connection.prepareStatement("SELECT * FROM samples WHERE big = ?");
            ResultSetMetaData metadata = statement.getMetaData();
            List<Object> found = new ArrayList<>(List.of(statement.getParameterMetaData().getParameterTypeName(1)));
            for (int column = 1; column <= metadata.getColumnCount(); column++) {
                found.add(List.of(metadata.getColumnName(column), metadata.getColumnType(column), metadata.getColumnClassName(column),
                        metadata.getPrecision(column), metadata.getScale(column)));
            }
            return found;
        });
    }

    private static void report(String name, Case body) {
        Map<String, Object> line;
        try (Connection connection = DriverManager.getConnection(url)) {
            line = Map.of("case", name, "result", body.run(connection));
        } catch (Exception error) {
            line = Map.of("case", name, "failure", error.toString());
        }
        System.out.println(GSON.toJson(line));
    }

    private static Object select(Connection connection, Query query) throws SQLException {
        PreparedStatement statement = prepare(connection, query.sql());
        List<Object> results = new ArrayList<>();
        for (int run = 0; run < query.runs(); run++) {
            results.add(table(bind(statement, query.parameters()).executeQuery()));
        }
        return results;
    }

    private static Object fail(Connection connection, String sql) throws SQLException {
        try {
            return List.of(table(connection, sql));
        } catch (SQLException error) {
            return List.of(error.getSQLState(), table(connection, "SELECT 1 AS one"));
        }
    }

    private static Object insert(Connection connection, Cases cases) throws SQLException {
        PreparedStatement statement = prepare(connection, cases.insert());
        int count = bind(statement, cases.inserted().get(0)).executeUpdate();
        for (List<List<Object>> row : cases.inserted().subList(1, cases.inserted().size())) {
            bind(statement, row).addBatch();
        }
        return List.of(count, statement.executeBatch());
    }

    private static CopyManager copier(Connection connection) throws SQLException {
        return connection.unwrap(PGConnection.class).getCopyAPI();
    }

    private static PreparedStatement prepare(Connection connection, String sql) throws SQLException {
        return connection.prepareStatement(sql.replaceAll("\\$\\d+", "?"));
    }

    private static PreparedStatement bind(PreparedStatement statement, List<List<Object>> parameters) throws SQLException {
        int index = 0;
        for (List<Object> parameter : parameters) {
            Object value = parameter.get(1);
            statement.setObject(++index, value == null ? null : convert((String) parameter.get(0), value));
        }
        return statement;
    }

    private static Object convert(String type, Object value) {
        String text = value.toString();
        return switch (type) {
            case "bool" -> Boolean.valueOf(text);
            case "int4" -> Integer.valueOf(text);
            case "int8" -> Long.valueOf(text);
            case "float8" -> Double.valueOf(text);
            case "numeric" -> new BigDecimal(text);
            case "bytea" -> HexFormat.of().parseHex(text);
            case "date" -> Date.valueOf(text);
            case "time" -> LocalTime.parse(text);
            case "timestamp" -> Timestamp.valueOf(text);
            case "int4[]" -> ((List<?>) value).stream().mapToInt(element -> Integer.parseInt((String) element)).toArray();
            case "text[]" -> ((List<?>) value).toArray(new String[0]);
            default -> text;
        };
    }

    private static Object table(Connection connection, String sql) throws SQLException {
        return table(connection.createStatement().executeQuery(sql));
    }

    private static Object table(ResultSet result) throws SQLException {
        ResultSetMetaData metadata = result.getMetaData();
        List<String> columns = new ArrayList<>();
        for (int column = 1; column <= metadata.getColumnCount(); column++) {
            columns.add(metadata.getColumnLabel(column) + " " + metadata.getColumnTypeName(column));
        }
        List<List<String>> rows = new ArrayList<>();
        while (result.next()) {
            List<String> row = new ArrayList<>();
            for (int column = 1; column <= columns.size(); column++) {
                row.add(format(result.getObject(column)));
            }
            rows.add(row);
        }
        return Map.of("columns", columns, "rows", rows);
    }

    private static String format(Object value) throws SQLException {
        if (value instanceof Array array) {
            return Arrays.deepToString((Object[]) array.getArray());
        }
        if (value instanceof java.util.Date instant) {
            // The string of a `Time` has no milliseconds.
            return instant + " " + instant.getTime();
        }
        if (value instanceof byte[] bytes) {
            return HexFormat.of().formatHex(bytes);
        }
        return value == null ? null : value.toString();
    }

    private static List<List<String>> columns(ResultSet result, String... names) throws SQLException {
        List<List<String>> rows = new ArrayList<>();
        while (result.next()) {
            List<String> row = new ArrayList<>();
            for (String name : names) {
                row.add(result.getString(name));
            }
            rows.add(row);
        }
        return rows;
    }
}
