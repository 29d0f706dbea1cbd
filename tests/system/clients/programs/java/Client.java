// Java's HttpClient. conversation.py describes the lines that this program reads and prints.

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;

public class Client {
  // By default it offers `Upgrade: h2c` with each request, which the gate has to ignore.
  private static final HttpClient CLIENT = HttpClient.newHttpClient();

  public static void main(String[] arguments) throws Exception {
    System.out.println("version\t" + System.getProperty("java.version"));
    var steps = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String step; (step = steps.readLine()) != null; ) {
      String path = step.equals("forbidden") ? "/sleep" : "/v1/chat/completions";
      System.out.println(post(URI.create(arguments[0] + path), step));
    }
  }

  private static String post(URI uri, String word) throws InterruptedException {
    boolean isStream = word.equals("stream") || word.equals("endless");
    String body = "{\"model\": \"m\", \"user\": \"" + word + "\", \"stream\": " + isStream + "}";
    var request =
        HttpRequest.newBuilder(uri)
            .header("Content-Type", "application/json")
            .POST(HttpRequest.BodyPublishers.ofString(body))
            .build();
    var received = new StringBuffer();
    var handler =
        HttpResponse.BodyHandlers.ofByteArrayConsumer(
            piece -> piece.ifPresent(bytes -> {
              received.append(new String(bytes, StandardCharsets.UTF_8).replace('\n', ' '));
              System.out.println("piece");
            }));
    try {
      int status = CLIENT.send(request, handler).statusCode();
      return (status == 200 ? "answer" : "error\tstatus " + status) + "\t" + received;
    } catch (IOException error) {
      return "error\t" + error.getClass().getSimpleName() + "\t" + received;
    }
  }
}
