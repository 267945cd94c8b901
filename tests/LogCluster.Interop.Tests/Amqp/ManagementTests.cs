using System.Text.Json.Nodes;
using RabbitMQ.Client;

namespace LogCluster.Interop.Amqp;

/// <summary>RabbitMQ's management API. The comparison in tests/LogCluster.AmqpComparison checks its JSON.</summary>
public sealed class ManagementTests(AmqpFixture node) : IClassFixture<AmqpFixture>, IDisposable
{
    private readonly ApiClient _api = new(node.ApiPort);

    [Fact]
    public async Task A_message_keeps_its_properties_and_stays_until_a_get_takes_it()
    {
        const string Queue = "queues/%2F/a%2Fb%252F";
        var properties = JsonNode.Parse("""{"headers":{"n":[1,1.5,"x",{"ok":true}]},"delivery_mode":2,"timestamp":5,"app_id":"é"}""");
        var payload = new string('x', 300_000);
        await _api.ExpectAsync(201, $"PUT {Queue}", new { durable = "true" });
        await _api.ExpectAsync(204, $"PUT {Queue}", new { durable = true });
        await _api.ExpectAsync(400, $"PUT {Queue}", new { durable = false });

        foreach (var (key, routed) in new[] { ("a/b%2F", "true"), ("nowhere", "false") })
            Assert.Equal(
                routed,
                ApiClient.Columns(
                    await _api.ExpectAsync(200, "POST exchanges/%2F/amq.default/publish", ApiClient.Message(key, payload, properties)),
                    "routed"
                )
            );
        var seen = await _api.ExpectAsync(200, $"POST {Queue}/get", ApiClient.Get());
        Assert.Equal($"false {properties} {payload}", ApiClient.Columns(seen, "redelivered", "properties", "payload"));
        await _api.ExpectAsync(400, $"DELETE {Queue}?if-empty=true");

        Assert.Equal(
            "true",
            ApiClient.Columns(await _api.ExpectAsync(200, $"POST {Queue}/get", ApiClient.Get("ack_requeue_false")), "redelivered")
        );
        await _api.UntilAsync("0 1 2 1", Queue, "messages", "message_stats.publish", "message_stats.deliver_get", "message_stats.ack");
        await _api.ExpectAsync(204, $"DELETE {Queue}?if-empty=true");
        await _api.ExpectAsync(404, $"GET {Queue}");
    }

    [Fact]
    public async Task A_client_that_disconnects_during_an_acknowledging_get_loses_no_message()
    {
        const string Queue = "queues/%2F/scans";
        await _api.ExpectAsync(201, $"PUT {Queue}", new { durable = true });
        await using var client = await AmqpClient.ConnectAsync(node.Uri);

        // JSON escapes each zero with six bytes, so the response exceeds all socket buffers.
        await client.Channel.BasicPublishAsync("", "scans", new byte[8 << 20]);
        await _api.AbandonAsync($"{Queue}/get", ApiClient.Get("ack_requeue_false"));

        BasicGetResult? message = null;
        await Wait.UntilAsync(async () => (message = await client.Channel.BasicGetAsync("scans", autoAck: true)) is not null);
        Assert.Equal((8 << 20, true), (message!.Body.Length, message.Redelivered));
        await _api.ExpectAsync(204, $"DELETE {Queue}");
    }

    [Fact]
    public async Task An_export_restores_a_deleted_virtual_host()
    {
        await _api.ExpectAsync(201, "PUT vhosts/depot");
        await _api.ExpectAsync(201, "PUT policies/depot/short", """{"pattern":"^p","definition":{"max-length":1}}""");
        await _api.ExpectAsync(201, "PUT exchanges/depot/events", new { type = "headers" });
        await _api.ExpectAsync(201, "PUT queues/depot/parcels");
        await _api.ExpectAsync(201, "POST bindings/depot/e/events/q/parcels", new { routing_key = "a.#", arguments = new { size = 1 } });
        await using var client = await AmqpClient.ConnectAsync($"{node.Uri}/depot");
        await client.Channel.QueueDeclareAsync();
        var export = await _api.ExpectAsync(200, "GET definitions/depot");

        await _api.ExpectAsync(204, "DELETE vhosts/depot");
        await Wait.UntilAsync(() => client.Connection.CloseReason?.ReplyCode == Constants.ConnectionForced);
        Assert.Equal("/; shop", await _api.ReadAsync("vhosts", "name"));
        await _api.ExpectAsync(201, "PUT vhosts/depot");
        Assert.Equal("[] [] []", await _api.ReadAsync("definitions/depot", "queues", "exchanges", "policies"));
        await _api.ExpectAsync(204, "POST definitions/depot", export);

        Assert.Equal($"{export}", $"{await _api.ExpectAsync(200, "GET definitions/depot")}");
        Assert.Equal("short", await _api.ReadAsync("queues/depot/parcels", "policy"));
        var key = await _api.ReadAsync("exchanges/depot/events/bindings/source", "properties_key");
        await _api.ExpectAsync(204, $"DELETE bindings/depot/e/events/q/parcels/{Uri.EscapeDataString(key)}");
        Assert.Equal("parcels", await _api.ReadAsync("queues/depot/parcels/bindings", "routing_key"));
    }

    [Theory]
    [InlineData(200, "GET health/checks/protocol-listener/amqp091%2Chttp")]
    [InlineData(503, "GET health/checks/protocol-listener/amqp,mqtt")]
    [InlineData(400, "GET health/checks/port-listener/x")]
    [InlineData(200, "GET health/checks/certificate-expiration/1/days")]
    [InlineData(400, "GET health/checks/certificate-expiration/1/eons")]
    [InlineData(200, "GET health/checks/below-node-connection-limit")]
    [InlineData(200, "GET health/checks/metadata-store/initialized/with-data")]
    [InlineData(200, "GET health/checks/quorum-queues-without-elected-leaders/vhost/%2F/pattern/%5E(%3F!amq)")]
    [InlineData(404, "GET health/checks/unknown")]
    [InlineData(200, "GET healthchecks/node")]
    [InlineData(200, "GET vhost-limits/%2F")]
    [InlineData(404, "GET vhost-limits/none")]
    [InlineData(400, "PUT vhost-limits/%2F/max-queues")]
    [InlineData(200, "GET parameters/shovel/%2F")]
    [InlineData(404, "GET operator-policies/%2F/none")]
    [InlineData(200, "GET queues?use_regex=true&name=%5E(%3F!amq)")]
    [InlineData(400, "GET queues?use_regex=true&name=(")]
    [InlineData(404, "GET nodes/none/memory")]
    public Task A_call_of_a_tool_gets_its_status(int status, string call) => _api.ExpectAsync(status, call);

    [Fact]
    public async Task Tools_find_the_realm_and_the_flag_that_they_expect_and_can_read_each_node()
    {
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        using var refusal = await http.GetAsync(new Uri($"http://127.0.0.1:{node.ApiPort}/api/overview"));
        Assert.Contains("realm=\"RabbitMQ Management\"", $"{refusal.Headers.WwwAuthenticate}", StringComparison.Ordinal);
        Assert.Contains("stream_queue enabled", await _api.ReadAsync("feature-flags", "name", "state"), StringComparison.Ordinal);
        foreach (var name in (await _api.ReadAsync("nodes", "name")).Split("; "))
        {
            Assert.Matches(@"^true \d{8,}$", await _api.ReadAsync($"nodes/{name}", "running", "mem_used"));
            Assert.Matches(@"^\d{8,}$", await _api.ReadAsync($"nodes/{name}/memory", "memory.total.rss"));
        }
    }

    [Fact]
    public async Task A_pattern_that_backtracks_without_end_is_refused()
    {
        var queue = $"queues/%2F/{new string('a', 60)}!";
        await _api.ExpectAsync(201, $"PUT {queue}");
        await _api.ExpectAsync(200, $"GET queues?use_regex=true&name={Uri.EscapeDataString("^(?!x)(a|aa)+$")}");
        await _api.ExpectAsync(400, $"GET queues?use_regex=true&name={Uri.EscapeDataString(@"^(a|aa)+\1$")}");
        await _api.ExpectAsync(204, $"DELETE {queue}");
    }

    [Fact]
    public async Task The_settings_of_a_virtual_host_count_or_are_refused()
    {
        await _api.ExpectAsync(400, "PUT vhosts/safe", new { default_queue_type = "stream" });
        await _api.ExpectAsync(400, "PUT vhosts/safe", new { tracing = true });
        await _api.ExpectAsync(201, "PUT vhosts/safe", new { default_queue_type = "quorum" });
        await _api.ExpectAsync(201, "PUT queues/safe/orders", new { durable = true });
        Assert.Equal("quorum", await _api.ReadAsync("queues/safe/orders", "type"));
        await _api.ExpectAsync(204, "DELETE vhosts/safe");
        await _api.ExpectAsync(201, "PUT vhosts/safe");
        Assert.Equal("classic", await _api.ReadAsync("vhosts/safe", "default_queue_type"));
        await _api.ExpectAsync(204, "DELETE vhosts/safe");
    }

    [Fact]
    public async Task An_import_with_a_missing_feature_changes_nothing()
    {
        await _api.ExpectAsync(
            400,
            "POST definitions/shop",
            """{"queues":[{"name":"a"},{"name":"b","arguments":{"x-queue-type":"stream"}}]}"""
        );
        await _api.ExpectAsync(404, "GET queues/shop/a");
    }

    [Fact]
    public async Task Looks_at_a_queue_do_not_keep_it_from_expiring()
    {
        await _api.ExpectAsync(201, "PUT queues/%2F/brief", """{"auto_delete":true,"arguments":{"x-expires":2000}}""");
        await _api.UntilAsync("", "queues?name=brief", "name");
    }

    [Fact]
    public async Task A_list_is_filtered_sorted_and_cut()
    {
        var page = await _api.ExpectAsync(
            200,
            "GET exchanges/shop?name=^amq&use_regex=true&sort=name&sort_reverse=true&page=2&page_size=3&columns=type"
        );
        Assert.Equal("6 5 2", ApiClient.Columns(page, "total_count", "filtered_count", "page_count"));
        Assert.Equal("""[{"type":"fanout"},{"type":"direct"}]""", page!["items"]!.ToJsonString());
    }

    [Theory]
    [InlineData("PUT queues/shop/q", "{")]
    [InlineData("PUT queues/shop/q", """{"arguments":{"a":"\ud800"}}""")]
    [InlineData("PUT queues/shop/q", """{"durable":[]}""")]
    [InlineData("PUT policies/shop/p", """{"pattern":"(","definition":{"max-length":1}}""")]
    [InlineData("PUT vhosts/a,b", null)]
    [InlineData("PUT users/eve", "{}")]
    [InlineData("GET queues?page=0", null)]
    [InlineData("GET queues?name=(&use_regex=true", null)]
    public async Task A_wrong_call_gets_a_reason(string call, string? body) =>
        Assert.NotEmpty(ApiClient.Columns(await _api.ExpectAsync(400, call, body), "reason"));

    [Theory]
    [InlineData(403, "Origin", "http://evil.example")]
    [InlineData(403, "Sec-Fetch-Site", "cross-site")]
    [InlineData(421, "Host", "rebound.example")]
    [InlineData(401, "Authorization", "Basic ZXZlOmV2ZQ==")]
    public async Task Other_sites_and_other_users_than_guest_change_nothing(int status, string header, string value)
    {
        await _api.ExpectAsync(status, "POST definitions/shop", """{"queues":[{"name":"planted"}]}""", (header, value));
        await _api.ExpectAsync(404, "GET queues/shop/planted");
    }

    [Fact]
    public async Task One_node_shows_and_closes_the_clients_of_another()
    {
        await using var nodes = await AmqpNodes.StartAsync(3);
        using var api = new ApiClient(nodes.ApiPorts[0]);
        await api.ExpectAsync(201, "PUT vhosts/shop");
        await using var client = await AmqpClient.ConnectAsync($"{nodes.UriOf(2)}/shop", factory => factory.ClientProvidedName = "till");
        await client.Channel.QueueDeclareAsync("replies");
        await client.ConsumeAsync("replies");
        await client.DeclareAsync("orders");
        await Task.WhenAll(Enumerable.Range(0, 3).Select(_ => client.PublishAsync("orders", "order")));
        await client.GetAsync("orders", autoAck: false);

        string[] figures = ["name", "messages_ready", "messages_unacknowledged", "consumers"];
        await api.UntilAsync("orders 2 1 0; replies 0 0 1", "queues", figures);
        await api.UntilAsync("replies 20", "consumers/shop", "queue.name", "prefetch_count");
        await api.UntilAsync("till logcluster@2", "connections", "user_provided_name", "node");
        await api.UntilAsync("3 1", "overview", "queue_totals.messages", "object_totals.channels");
        await api.ExpectAsync(204, $"DELETE connections/{Uri.EscapeDataString(await api.ReadAsync("connections", "name"))}");

        await api.UntilAsync("orders 3 0 0", "queues", figures);
        await Wait.UntilAsync(() => client.Connection.CloseReason?.ReplyCode == Constants.ConnectionForced);
    }

    [Fact]
    public async Task A_user_sees_and_changes_only_what_the_ACLs_allow()
    {
        var (open, guarded, amqp, port) = (Ports.Free(), Ports.Free(), Ports.Free(), Ports.Free());
        await using var broker = await BrokerProcess.StartAsync(
            $"listeners=PLAINTEXT://127.0.0.1:{open},SASL_PLAINTEXT://127.0.0.1:{guarded}",
            $"amqp.listeners=SASL_PLAINTEXT://127.0.0.1:{amqp}",
            $"amqp.management.listener=127.0.0.1:{port}",
            "sasl.enabled.mechanisms=PLAIN",
            "listener.name.sasl_plaintext.plain.sasl.jaas.config="
                + "org.apache.kafka.common.security.plain.PlainLoginModule required user_root=\"r\" user_clerk=\"c\";",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS;User:root"
        );
        await new Tool(Executables.Logctl, "-b", broker.Bootstrap, "acls", "add", "clerk", "write", "topic/orders").RunAsync();
        using ApiClient root = new(port, "root:r"),
            clerk = new(port, "clerk:c"),
            guest = new(port);
        await using var client = await AmqpClient.ConnectAsync($"amqp://root:r@127.0.0.1:{amqp}");
        await client.DeclareAsync("orders");
        await client.DeclareAsync("salaries");
        await root.ExpectAsync(201, "PUT vhosts/board");

        await guest.ExpectAsync(401, "GET overview");
        await guest.ExpectAsync(401, "GET overview", header: ("Authorization", "Bearer none"));
        await clerk.ExpectAsync(200, "GET health/checks/alarms");
        Assert.Equal("orders", await clerk.ReadAsync("queues", "name"));
        Assert.Equal("orders", await clerk.ReadAsync("bindings", "destination"));
        Assert.Equal("/", await clerk.ReadAsync("vhosts", "name"));
        await clerk.ExpectAsync(404, $"DELETE connections/{Uri.EscapeDataString(await root.ReadAsync("connections", "name"))}");
        await clerk.ExpectAsync(200, "POST exchanges/%2F/amq.default/publish", ApiClient.Message("orders", "mine"));
        await clerk.ExpectAsync(401, "POST exchanges/%2F/amq.default/publish", ApiClient.Message("salaries", "more"));
        await clerk.ExpectAsync(401, "POST queues/%2F/orders/get", ApiClient.Get());
        string[] refused =
        [
            "DELETE queues/%2F/orders",
            "DELETE queues/%2F/orders/contents",
            "PUT queues/%2F/new",
            "PUT vhosts/own",
            "DELETE vhosts/board",
            "PUT policies/%2F/p",
            "GET policies",
            "GET definitions",
        ];
        foreach (var call in refused)
            await clerk.ExpectAsync(401, call);
        await Wait.UntilAsync(() => broker.Lines.Any(line => line.Contains("User:root at 127.0.0.1 added vhost 'board'")));
    }

    public void Dispose() => _api.Dispose();
}
