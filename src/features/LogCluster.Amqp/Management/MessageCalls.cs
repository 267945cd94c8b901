using System.Buffers.Text;
using System.Text;
using System.Text.Json.Nodes;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>Serves the management API calls that publish and get messages.</summary>
internal sealed class MessageCalls(ApiCall call)
{
    /// <summary>The response size after which no further message is added.</summary>
    private const int ResponseBytesMax = 4 << 20;

    public async Task<ManagementResponse> PublishAsync(string host, string exchange)
    {
        var payload = call.Body.Text("payload");
        var body = call.Body.Text("payload_encoding") switch
        {
            "string" => Encoding.UTF8.GetBytes(payload),
            "base64" when Base64.IsValid(payload) => Convert.FromBase64String(payload),
            _ => throw AmqpException.Precondition("payload_encoding must be string, or base64 with such a payload"),
        };
        var properties = FieldJson.ReadProperties(call.Body.Inner("properties"));
        var result = new JsonObject();
        await call.AsClientAsync(call.Existing(host), async client =>
            result["routed"] = await client.PublishAsync(exchange, call.Body.Name("routing_key"), properties, body)
        );
        return ManagementResponse.Of(result);
    }

    public async Task<ManagementResponse> GetAsync(string host, string queue)
    {
        var countMax = call.Body.Number<uint>("count");
        var shownBytesMax = call.Body.Number<uint>("truncate", uint.MaxValue);
        var allowsText = call.Body.Text("encoding") != "base64";
        Settlement? ending = call.Body.Text("ackmode") switch
        {
            "ack_requeue_true" or "reject_requeue_true" => null,
            "ack_requeue_false" => Settlement.Accepted,
            "reject_requeue_false" => Settlement.Rejected,
            _ => throw AmqpException.Precondition("ackmode must be ack or reject, followed by _requeue_true or _requeue_false"),
        };
        using var rows = new MessageRows(call.Request, shownBytesMax, allowsText);
        await call.AsClientAsync(call.Existing(host), async client =>
        {
            var messages = new List<FetchedMessage>();
            var bytes = 0;
            while (messages.Count < countMax && bytes < ResponseBytesMax && await client.TakeAsync(queue) is { } taken)
            {
                messages.Add(taken);
                bytes += taken.Message.MemoryBytes;
            }

            foreach (var taken in messages)
                await rows.WriteAsync(taken);
            if (ending is { } outcome && messages.Count > 0)
            {
                // The messages are sent before their settlement, so that a disconnect requeues them.
                await rows.FlushAsync();
                client.SettleAll(outcome);
                call.Permissions.Audit($"removed {messages.Count} messages from {Destination.Describe("queue", queue, host)}");
            }
        });
        return rows.Complete();
    }

    /// <summary>
    /// Runs a <see cref="MessageSkip"/>, which is a LogCluster extension. It responds with the names of the queues that receive the
    /// message.
    /// </summary>
    public async Task<ManagementResponse> SkipAsync(string host, string queue)
    {
        var target = call.Body.Find("target") is null ? null : call.Body.Name("target");
        var request = new SkipRequest(
            queue,
            call.Body.Number<int>("partition", 0),
            call.Body.Number<long>("offset"),
            target,
            call.Body.Flag("discard"),
            call.Body.Flag("dry_run")
        );
        var names = new JsonArray();
        await call.AsClientAsync(call.Existing(host), async client =>
            names = (await client.SkipAsync(request)).Select(one => one.Name).ToJson()
        );
        return ManagementResponse.Of(names);
    }
}
