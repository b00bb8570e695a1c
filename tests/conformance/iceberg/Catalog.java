import com.fasterxml.jackson.annotation.JsonAutoDetect.Visibility;
import com.fasterxml.jackson.annotation.PropertyAccessor;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.inmemory.InMemoryCatalog;
import org.apache.iceberg.rest.CatalogHandlers;
import org.apache.iceberg.rest.RESTCatalogProperties.SnapshotMode;
import org.apache.iceberg.rest.RESTSerializers;
import org.apache.iceberg.rest.requests.CreateNamespaceRequest;
import org.apache.iceberg.rest.requests.CreateTableRequest;
import org.apache.iceberg.rest.requests.UpdateTableRequest;

/**
 * A REST catalog on the loopback: requests are parsed, checked and carried out by Apache Iceberg's own code. A token counts
 * for a few requests, and every third commit is carried out and answered with an error.
 */
public class Catalog {
    static final String NAMESPACES = "/v1/of-lake/namespaces";
    static final int REQUESTS_PER_TOKEN = 7;
    static final Map<String, Integer> STATUSES = Map.of(
            "NotAuthorizedException", 401,
            "NoSuchTableException", 404,
            "NoSuchNamespaceException", 404,
            "AlreadyExistsException", 409,
            "CommitFailedException", 409);

    final InMemoryCatalog catalog = new InMemoryCatalog();
    final ObjectMapper json = new ObjectMapper();
    final Map<String, Integer> requestsLeft = new HashMap<>();
    int commits;

    public static void main(String[] arguments) throws IOException {
        Catalog own = new Catalog();
        own.catalog.initialize("lake", Map.of());
        own.json.setVisibility(PropertyAccessor.FIELD, Visibility.ANY);
        own.json.setPropertyNamingStrategy(PropertyNamingStrategies.KEBAB_CASE);
        RESTSerializers.registerAll(own.json);
        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(arguments[0])), 0);
        server.createContext("/", own::serve);
        server.start();
    }

    void serve(HttpExchange exchange) throws IOException {
        int status = 200;
        Object answer;
        try {
            answer = answer(exchange, exchange.getRequestBody().readAllBytes());
        } catch (IOException | RuntimeException error) {
            String type = error.getClass().getSimpleName();
            status = STATUSES.getOrDefault(type, 500);
            answer = Map.of("error", Map.of("message", error.toString(), "type", type, "code", status));
        }
        byte[] bytes = json.writeValueAsBytes(answer);
        exchange.sendResponseHeaders(status, bytes.length);
        exchange.getResponseBody().write(bytes);
        exchange.close();
    }

    Object answer(HttpExchange exchange, byte[] body) throws IOException {
        String path = exchange.getRequestURI().getPath();
        if (path.equals("/v1/oauth/tokens")) {
            String form = URLDecoder.decode(new String(body, StandardCharsets.UTF_8), StandardCharsets.UTF_8);
            require(form.contains("client_id=writer&") && form.contains("client_secret=its secret&"));
            String token = "token-" + requestsLeft.size();
            requestsLeft.put("Bearer " + token, REQUESTS_PER_TOKEN);
            return Map.of("access_token", token, "token_type", "bearer");
        }
        String login = exchange.getRequestHeaders().getFirst("Authorization");
        require("Bearer of-readers".equals(login) || requestsLeft.merge(login, -1, Integer::sum) >= 0);
        if (path.equals("/v1/config")) {
            String prefix = exchange.getRequestURI().getQuery().replace("warehouse=", "of-");
            return Map.of("defaults", Map.of(), "overrides", Map.of("prefix", prefix));
        }
        if (path.equals(NAMESPACES)) {
            return CatalogHandlers.createNamespace(catalog, json.readValue(body, CreateNamespaceRequest.class));
        }
        String[] steps = path.substring(NAMESPACES.length() + 1).split("/");
        TableIdentifier table = TableIdentifier.of(steps[0], steps[steps.length - 1]);
        if (steps.length == 2) {
            CreateTableRequest request = json.readValue(body, CreateTableRequest.class);
            return CatalogHandlers.createTable(catalog, table.namespace(), request);
        }
        if (exchange.getRequestMethod().equals("GET")) {
            return CatalogHandlers.loadTable(catalog, table, SnapshotMode.ALL);
        }
        Object answer = CatalogHandlers.updateTable(catalog, table, json.readValue(body, UpdateTableRequest.class));
        if (++commits % 3 == 0) {
            throw new IOException("the answer is lost");
        }
        return answer;
    }

    static void require(boolean isLoggedIn) {
        if (!isLoggedIn) {
            throw new org.apache.iceberg.exceptions.NotAuthorizedException("no valid login");
        }
    }
}
