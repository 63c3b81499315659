// Sends POSTs with Java's own client. Usage: java Poster.java CA_FILE ORIGIN PAUSES...
// Each PAUSES is a caller with a connection of its own, and lists the milliseconds that it waits after each request.
// A line of the output has a request's id, and its status or error.
import java.io.FileInputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

public class Poster {
    static final int PATIENCE_S = 30;

    static SSLContext trusting(String caFile) throws Exception {
        KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        try (FileInputStream pem = new FileInputStream(caFile)) {
            store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(pem));
        }
        TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(store);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);
        return context;
    }

    static String post(HttpClient client, URI target, String body) throws InterruptedException {
        HttpRequest request = HttpRequest.newBuilder(target).POST(HttpRequest.BodyPublishers.ofString(body)).build();
        try {
            var answer = client.sendAsync(request, HttpResponse.BodyHandlers.ofString());
            return String.valueOf(answer.get(PATIENCE_S, TimeUnit.SECONDS).statusCode());
        } catch (ExecutionException | TimeoutException error) {
            return error.toString();
        }
    }

    static void call(HttpClient client, URI target, int caller, String[] pauses) {
        try {
            for (int index = 0; index < pauses.length; index++) {
                String id = caller + "-" + index;
                System.out.println(id + " " + post(client, target, id));
                Thread.sleep(Long.parseLong(pauses[index]));
            }
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
        }
    }

    public static void main(String[] args) throws Exception {
        SSLContext tls = trusting(args[0]);
        URI target = URI.create(args[1] + "/order/java");
        for (int at = 2; at < args.length; at++) {
            int caller = at - 2;
            String[] pauses = args[at].split(",");
            HttpClient client = HttpClient.newBuilder().sslContext(tls).build();
            new Thread(() -> call(client, target, caller, pauses)).start();
        }
    }
}
