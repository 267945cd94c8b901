using System.Reflection.Metadata;
using System.Reflection.PortableExecutable;
using System.Text.Json;
using System.Text.RegularExpressions;
using LogCluster.Admin;

namespace LogCluster.Cli.Tests.Documents;

/// <summary>
/// Every change of logctl and the console goes through an operation in Admin that has a plan. The tests inspect what the compiled tools
/// reference, so they cover all commands and routes, including future ones.
/// </summary>
public sealed partial class ChangePlanTests
{
    /// <summary>The client methods that tools may call although their names do not say that they only read.</summary>
    private static readonly string[] Unplanned =
    [
        // The backup coordinator plans these changes, and returns their previews.
        "BackupClient.CallAsync",
        "BackupClient.CopyNowAsync",
        "BackupClient.RestoreAsync",
        "StandbyClient.ChangeAsync",
        // A message only appends to a log.
        "ManagementClient.PublishAsync",
        // This only reads the original records of dead letters.
        "DeadLetterClient.RestoreAsync",
    ];

    /// <summary>The routes that change no configuration and delete nothing: logins, searches and single messages.</summary>
    private static readonly string[] RoutesWithoutPreview =
    [
        "/api/session",
        "/api/session/openid",
        "/api/topics/{topic}/search",
        "/api/topics/{topic}/records",
        "/api/topics/{topic}/records/{partition}/{offset}/copies",
        "/api/queue/messages",
        "/api/exchange/messages",
    ];

    /// <summary>The preview of each changing route that has none at its own path.</summary>
    private static readonly Dictionary<string, string> Previews = new(StringComparer.Ordinal)
    {
        ["post /api/topics"] = "/api/topic-preview",
        ["delete /api/topics/{topic}"] = "/api/topics/{topic}/deletion",
        ["post /api/topics/{topic}/config"] = "/api/topics/{topic}/config/change",
        ["delete /api/topics/{topic}/move"] = "/api/topics/{topic}/move/cancellation",
        ["delete /api/group"] = "/api/group/deletion",
        ["post /api/group/config"] = "/api/group/config/change",
        ["delete /api/exchanges/{name}/pending"] = "/api/exchanges/{name}/cancellation",
        ["post /api/queues"] = "/api/queues/preview",
        ["delete /api/queue"] = "/api/queue/deletion",
        ["delete /api/clients"] = "/api/clients/closing",
        ["delete /api/connections"] = "/api/connections/closing",
        ["post /api/schema"] = "/api/schema/preview",
        ["delete /api/transactions"] = "/api/transactions/abort",
        ["post /api/users"] = "/api/users/change",
        ["delete /api/users"] = "/api/users/deletion",
        ["post /api/acls"] = "/api/acls/preview",
        ["post /api/acls/deletions"] = "/api/acls/deletion-preview",
        ["post /api/quotas"] = "/api/quotas/preview",
        ["post /api/amqp/{kind}"] = "/api/amqp/{kind}/preview",
        ["post /api/amqp/{kind}/deletions"] = "/api/amqp/{kind}/deletion-preview",
    };

    public static TheoryData<string> Tools => ["logctl.dll", "LogCluster.WebConsole.dll"];

    [Theory]
    [MemberData(nameof(Tools))]
    public void A_tool_only_reads_through_the_clients(string tool)
    {
        var calls = MembersUsedBy(tool)
            .Where(member => member.Namespace.StartsWith("LogCluster.Admin", StringComparison.Ordinal))
            .Where(member =>
                member.Type.EndsWith("Client", StringComparison.Ordinal) && member.Name.EndsWith("Async", StringComparison.Ordinal)
            )
            .ToList();
        Assert.NotEmpty(calls);
        var changes = calls.Where(call => !ReadingMethod().IsMatch(call.Name)).Select(call => $"{call.Type}.{call.Name}");
        var unplanned = changes.Except(Unplanned, StringComparer.Ordinal).ToList();
        Assert.True(unplanned is [], $"Call an operation instead of {string.Join(", ", unplanned)}");
    }

    [Theory]
    [MemberData(nameof(Tools))]
    public void A_tool_sends_no_request_of_its_own(string tool)
    {
        var sends = MembersUsedBy(tool)
            .Where(member => member.Namespace.StartsWith("LogCluster.", StringComparison.Ordinal))
            .Where(member => member is { Type: "BrokerConnection", Name: "SendAsync" or "get_Rpc" } or { Name: "CallAnyAsync" });
        Assert.Empty(sends);
    }

    [Theory]
    [MemberData(nameof(Tools))]
    public void A_tool_plans_each_operation_that_it_applies(string tool)
    {
        var operations = MembersUsedBy(tool)
            .Where(member => member.Namespace == "LogCluster.Admin.Operations" && IsOperation(member.Type))
            .ToLookup(member => member.Type, member => member.Name, StringComparer.Ordinal);
        Assert.True(operations.Count > 20);
        var unplanned = operations.Where(calls => !calls.Any(name => name.StartsWith("Plan", StringComparison.Ordinal)));
        Assert.Empty(unplanned.Select(calls => calls.Key));

        // Plans and their parts are records.
        static bool IsOperation(string name) =>
            typeof(AdminClient).Assembly.GetType($"LogCluster.Admin.Operations.{name}") is { IsClass: true } type
            && type.GetMethod("<Clone>$") is null;
    }

    [Fact]
    public void Every_changing_route_has_a_preview()
    {
        var file = Path.Combine(Repository.Root, "src/programs/LogCluster.WebConsole/openapi.json");
        var routes = (
            from path in JsonElement.Parse(File.ReadAllText(file)).GetProperty("paths").EnumerateObject()
            from method in path.Value.EnumerateObject()
            let isPreview = $"{method.Value.GetProperty("responses")}".Contains("/schemas/Preview\"", StringComparison.Ordinal)
            select (Path: path.Name, Method: method.Name, IsPreview: isPreview)
        ).ToList();
        var previews = routes.Where(route => route.IsPreview).Select(route => route.Path).ToHashSet(StringComparer.Ordinal);
        var lacking = routes.Where(route =>
            route is { Method: not "get", IsPreview: false }
            && !previews.Contains(Previews.GetValueOrDefault($"{route.Method} {route.Path}", route.Path))
        );
        Assert.Equal(
            RoutesWithoutPreview.Order(StringComparer.Ordinal),
            lacking.Select(route => route.Path).Distinct(StringComparer.Ordinal).Order(StringComparer.Ordinal)
        );
    }

    private static IEnumerable<(string Namespace, string Type, string Name)> MembersUsedBy(string tool)
    {
        var build = new DirectoryInfo(AppContext.BaseDirectory);
        using var file = new PEReader(File.OpenRead(Path.Combine(build.Parent!.Parent!.FullName, "LogCluster.Cli", build.Name, tool)));
        var metadata = file.GetMetadataReader();
        foreach (var member in metadata.MemberReferences.Select(metadata.GetMemberReference))
        {
            if (member.Parent.Kind != HandleKind.TypeReference)
                continue;
            var type = metadata.GetTypeReference((TypeReferenceHandle)member.Parent);
            yield return (metadata.GetString(type.Namespace), metadata.GetString(type.Name), metadata.GetString(member.Name));
        }
    }

    /// <summary>A verb that reads, or the noun that a method returns.</summary>
    [GeneratedRegex(
        "^(Try)?(List|Describe|Find|Read|Fetch|Count|Check|Require|Resolve|Open|Measure|Parse|Report|Classify|Is|Has|WaitFor)"
            + "|^(Of|Level|Subjects|Versions|Connections|Exchanges|Storage|Traffic|MinInSync|RegisteredBrokers)Async$",
        RegexOptions.ExplicitCapture
    )]
    private static partial Regex ReadingMethod();
}
