using System.Text;
using System.Text.Json;
using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Node.Authorization;
using LogCluster.Node.Groups;
using LogCluster.Rules;

namespace LogCluster.Server.Http;

/// <summary>
/// <c>/groups</c> and <c>/groups/NAME/lag</c>: the groups that this node coordinates, as JSON. 503 while the node starts or loads groups,
/// 403 without permission, 404 for an unknown group. Thread-safe.
/// </summary>
internal sealed class GroupPages(BrokerNode node)
{
    private const string Prefix = "/groups/";
    private const string Suffix = "/lag";

    public static bool Knows(string path) =>
        path == "/groups"
        || (
            path.Length > Prefix.Length + Suffix.Length
            && path.StartsWith(Prefix, StringComparison.Ordinal)
            && path.EndsWith(Suffix, StringComparison.Ordinal)
        );

    public async Task<HttpPage> FindAsync(Access access, string path)
    {
        if (node.Groups is not { } groups)
            return Error(503, "The node is starting.");
        return path == "/groups" ? await ListAsync(groups, access) : await LagAsync(groups, access, path[Prefix.Length..^Suffix.Length]);
    }

    private static async Task<HttpPage> ListAsync(GroupReports groups, Access access)
    {
        var listed = await groups.ListAsync();
        if (listed.ErrorCode != ErrorCode.None)
            return Error(503, $"{listed.ErrorCode}");
        return Page(json =>
        {
            json.WriteStartArray("groups");
            foreach (var group in listed.Groups.Where(group => access.ListsGroup(group.GroupId)))
            {
                json.WriteStartObject();
                json.WriteString("group", group.GroupId);
                json.WriteString("state", group.GroupState);
                json.WriteString("type", group.GroupType);
                json.WriteString("protocolType", group.ProtocolType);
                json.WriteEndObject();
            }

            json.WriteEndArray();
        });
    }

    private static async Task<HttpPage> LagAsync(GroupReports groups, Access access, string group)
    {
        if (access.Check(AclOperation.Describe, Resource.Group(group)) is not null)
            return Error(403, $"This needs the permission to describe the group {group}.");
        var (error, all) = await groups.LagAsync(group);
        var lags = all.Where(lag => access.Allows(AclOperation.Describe, Resource.Topic(lag.Partition.Topic))).ToList();
        if (error != ErrorCode.None)
            return Error(
                error == ErrorCode.GroupIdNotFound ? 404 : 503,
                error == ErrorCode.GroupIdNotFound
                    ? $"This node coordinates no group {group}. If it exists, another node reports it."
                    : $"{error}"
            );
        return Page(json =>
        {
            json.WriteString("group", group);
            WriteNumber(json, "lag", PartitionLag.TotalOf(lags));
            json.WriteStartArray("partitions");
            foreach (var lag in lags)
                Write(json, lag);
            json.WriteEndArray();
        });
    }

    private static void Write(Utf8JsonWriter json, PartitionLag lag)
    {
        json.WriteStartObject();
        json.WriteString("topic", lag.Partition.Topic);
        json.WriteNumber("partition", lag.Partition.Partition);
        if (lag.Committed is { } committed)
            json.WriteNumber("committed", committed);
        else
            json.WriteNull("committed");
        WriteNumber(json, "end", lag.EndOffset);
        WriteNumber(json, "lag", lag.Records);
        WriteNumber(json, "lagSeconds", lag.LagSeconds);
        json.WriteEndObject();
    }

    private static void WriteNumber(Utf8JsonWriter json, string name, double? value)
    {
        if (value is { } number)
            json.WriteNumber(name, number);
        else
            json.WriteNull(name);
    }

    private static HttpPage Page(Action<Utf8JsonWriter> content) => HttpPage.Json(200, Text(content));

    private static HttpPage Error(int status, string reason) => HttpPage.Json(status, Text(json => json.WriteString("error", reason)));

    private static string Text(Action<Utf8JsonWriter> content)
    {
        using var stream = new MemoryStream();
        using (var json = new Utf8JsonWriter(stream))
        {
            json.WriteStartObject();
            content(json);
            json.WriteEndObject();
        }

        return Encoding.UTF8.GetString(stream.GetBuffer(), 0, (int)stream.Length);
    }
}
