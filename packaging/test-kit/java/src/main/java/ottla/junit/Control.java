package ottla.junit;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublisher;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.time.Duration;
import java.util.Map;

/** The HTTP client for a cluster's control interface. It connects directly, without a proxy. */
final class Control {
  private static final HttpClient CLIENT =
      HttpClient.newBuilder()
          .proxy(HttpClient.Builder.NO_PROXY)
          .version(HttpClient.Version.HTTP_1_1)
          .build();

  private final String url;
  private final Duration timeout;

  Control(String url, Duration timeout) {
    this.url = url;
    this.timeout = timeout;
  }

  Map<String, Object> get(String path) {
    return send("GET", path, BodyPublishers.noBody());
  }

  Map<String, Object> post(String path, Map<String, ?> body) {
    return send("POST", path, BodyPublishers.ofString(Json.format(body)));
  }

  void delete(String path) {
    send("DELETE", path, BodyPublishers.noBody());
  }

  private Map<String, Object> send(String method, String path, BodyPublisher body) {
    HttpRequest request =
        HttpRequest.newBuilder(URI.create(url + path))
            .method(method, body)
            .header("Content-Type", "application/json")
            .timeout(timeout)
            .build();
    String failed = method + " " + path + " failed";
    HttpResponse<String> response;
    try {
      response = CLIENT.send(request, BodyHandlers.ofString());
    } catch (IOException e) {
      throw new OttlaException(
          failed + ": " + e + "\nhint: check that the cluster is still running", e);
    } catch (InterruptedException e) {
      throw OttlaException.interrupted(e);
    }
    int status = response.statusCode();
    if (status != 200) {
      throw new ControlException(
          failed + " with status " + status + ": " + errorMessage(response.body()), status);
    }
    return Json.parse(response.body());
  }

  private static Object errorMessage(String body) {
    try {
      return Json.parse(body).getOrDefault("error", body);
    } catch (IllegalArgumentException e) {
      return body;
    }
  }
}
