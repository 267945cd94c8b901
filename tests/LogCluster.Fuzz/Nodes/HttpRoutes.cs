using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Protocol;

namespace LogCluster.Fuzz.Nodes;

/// <summary>Plausible calls of the management API and the schema registry, which random text would never route.</summary>
internal static class HttpRoutes
{
    /// <summary>The fields of all routes. Each route ignores the others.</summary>
    private const string Body = """
        {
          "durable": true, "type": "topic", "routing_key": "t0", "payload": "p", "payload_encoding": "string", "count": 2,
          "ackmode": "ack_requeue_true", "encoding": "auto", "offset": 0, "pattern": "^t", "definition": {"max-length": 3},
          "schema": "\"int\"", "compatibility": "NONE"
        }
        """;

    private static readonly string[] Amqp =
    [
        "GET overview",
        "GET queues?page=*",
        "GET queue-names/*",
        "GET definitions",
        "PUT queues/%2F/*",
        "PUT exchanges/%2F/*",
        "PUT operator-policies/%2F/*",
        "POST bindings/%2F/e/*/q/*",
        "POST exchanges/%2F/amq.default/publish",
        "POST queues/%2F/*/get",
        "POST queues/%2F/*/skip",
        "DELETE queues/%2F/*/contents",
    ];

    private static readonly string[] Registry =
    [
        "GET /subjects",
        "GET /schemas/ids/*",
        "POST /subjects/*/versions",
        "POST /subjects/*",
        "PUT /config/*",
        "DELETE /subjects/*",
    ];

    public static void Fill(HttpCall call, bool isAmqp, Random random)
    {
        var route = random.GetItems(isAmqp ? Amqp : Registry, 1)[0].Split(' ');
        var name = random.Next(5) == 0 ? Uri.EscapeDataString(string.Concat(BoundaryValues.Text(random).Take(300))) : "t0";
        var body = JsonNode.Parse(Body)!.AsObject();
        body.SetAt(random.Next(body.Count), random.Next(2) == 0 ? (JsonNode)BoundaryValues.Number(random) : BoundaryValues.Text(random));
        (call.Method, call.Target) = (route[0], route[1].Replace("*", name, StringComparison.Ordinal));
        (call.Body, call.OnBehalfOf) = (Encoding.UTF8.GetBytes(body.ToJsonString()), "User:fuzz at ::1");
    }
}
