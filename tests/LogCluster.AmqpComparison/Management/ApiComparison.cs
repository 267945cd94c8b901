using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using EasyNetQ.Management.Client;

namespace LogCluster.AmqpComparison.Management;

/// <summary>Makes each of the <see cref="ApiSteps"/> on both servers, and compares the results as the client has read them.</summary>
internal static class ApiComparison
{
    private static readonly string[] Uncompared =
    [
        // These name a server, a socket or a time.
        "Node",
        "Port",
        "PeerPort",
        "ConnectionName",
        "ConnectionDetails",
        "IdleSince",
        "ClusterState",
        // The statistics that docs/develop/amqp-management.md names as missing.
        "Memory",
        "MessageBytes",
        "MessagesDetails",
        "MessagesReadyDetails",
        "MessagesUnacknowledgedDetails",
        "RecvOct",
        "RecvCnt",
        "SendOct",
        "SendCnt",
        "UserWhoPerformedAction",
        "AuthMechanism",
        // Rates depend on time. A step of its own compares the totals of a queue.
        "MessageStats",
    ];

    private static readonly JsonSerializerOptions Plain = new()
    {
        TypeInfoResolver = new DefaultJsonTypeInfoResolver { Modifiers = { Simplify } },
    };

    public static async Task<bool> RunAsync(ApiPorts rabbit, ApiPorts ours)
    {
        var program = Path.GetTempFileName();
        using (var http = new HttpClient())
            await File.WriteAllTextAsync(program, await http.GetStringAsync(new Uri(rabbit.Address, "cli/rabbitmqadmin")));
        await using ApiSteps model = new(rabbit, program),
            node = new(ours, program);
        var agrees = await CompareAsync("management API", model.All, node.All);
        File.Delete(program);
        return agrees;
    }

    /// <summary>The same for the <see cref="UserSteps"/>, which need a node with logins.</summary>
    public static Task<bool> RunUsersAsync(ApiPorts rabbit, ApiPorts ours) =>
        CompareAsync("users and permissions", new UserSteps(rabbit).All, new UserSteps(ours).All);

    /// <summary>The same for <see cref="RandomAccessSteps"/>.</summary>
    public static Task<bool> RunRandomAccessAsync(ApiPorts rabbit, ApiPorts ours, IEnumerable<int> seeds)
    {
        return CompareAsync("random users and permissions", StepsFor(rabbit), StepsFor(ours));

        List<ApiStep> StepsFor(ApiPorts ports) => [.. seeds.SelectMany(seed => new RandomAccessSteps(new(ports), seed).Generate())];
    }

    private static async Task<bool> CompareAsync(string subject, List<ApiStep> model, List<ApiStep> node)
    {
        var (count, differing) = (0, 0);
        foreach (var (theirs, own) in model.Zip(node))
        {
            var (expected, actual) = ("", "");

            // RabbitMQ's statistics are some seconds old.
            var agrees = await Wait.IsReachedAsync(
                async () =>
                {
                    (expected, actual) = (await OutcomeOfAsync(theirs), await OutcomeOfAsync(own));
                    return expected == actual;
                },
                theirs.IsRead ? Wait.DefaultTimeout / 3 : TimeSpan.Zero
            );
            count++;
            differing += agrees ? 0 : 1;
            if (!agrees)
                Console.WriteLine($"{theirs.Name}\n  RabbitMQ:   {expected}\n  LogCluster: {actual}");
        }

        Console.WriteLine($"{subject}: {count} calls, {differing} differ");
        return differing == 0;
    }

    /// <summary>Leaves out the fields that the client does not know, and its converters, some of which only read.</summary>
    private static void Simplify(JsonTypeInfo type)
    {
        foreach (var property in type.Properties.ToList())
        {
            property.CustomConverter = null;
            if (property.IsExtensionData)
                type.Properties.Remove(property);
        }
    }

    private static async Task<string> OutcomeOfAsync(ApiStep step)
    {
        try
        {
            return Show(JsonSerializer.SerializeToNode(await step.Run(), Plain));
        }
        catch (JsonException e)
        {
            return $"unreadable: {e.InnerException?.Message} {e.Message}";
        }
        catch (UnexpectedHttpStatusCodeException e)
        {
            return $"status {e.StatusCode}";
        }
    }

    /// <summary>Neither the order nor the difference between empty and absent counts.</summary>
    private static string Show(JsonNode? json) =>
        json switch
        {
            JsonObject fields => Join(
                from field in fields
                where !Uncompared.Contains(field.Key)
                let value = Show(field.Value)
                where value.Length > 0
                select $"{field.Key}={value}"
            ),
            JsonArray items => Join(items.Select(Show)),
            _ => $"{json}" is var text && text.Contains(" -> ", StringComparison.Ordinal) ? "a socket" : text,
        };

    private static string Join(IEnumerable<string> parts) =>
        string.Join(' ', parts.Order(StringComparer.Ordinal)) is [_, ..] text ? $"({text})" : "";
}

internal sealed record ApiPorts(int Amqp, int Http)
{
    public Uri Address => new($"http://127.0.0.1:{Http}");
}

/// <param name="IsRead">It may be repeated.</param>
internal sealed record ApiStep(string Name, bool IsRead, Func<Task<object?>> Run);
