using System.Text;
using LogCluster.Core.Security;
using LogCluster.Node.Authorization;

namespace LogCluster.Server.Http;

/// <summary>Hides topic and group names in HTTP responses from callers without permission to describe them.</summary>
internal static class PageAccess
{
    public const string Hidden =
        "This endpoint requires permission to describe the cluster and all its topics, groups and transactional ids.";

    /// <summary>
    /// Returns whether a caller may see all resource names. Log lines and reasons are free text, which may name anything.
    /// </summary>
    public static bool SeesEverything(this Access access) =>
        access.Allows(AclOperation.Describe, Resource.Cluster)
        && access.AllowsAll(AclOperation.Describe, ResourceType.Topic)
        && access.AllowsAll(AclOperation.Describe, ResourceType.Group)
        && access.AllowsAll(AclOperation.Describe, ResourceType.TransactionalId);

    /// <summary>Filters Prometheus text, removing the series of topics and groups that the caller may not describe.</summary>
    public static ReadOnlyMemory<byte> VisibleSeries(this Access access, ReadOnlyMemory<byte> text)
    {
        if (access.IsUnlimited)
            return text;
        var lines = Encoding
            .UTF8.GetString(text.Span)
            .Split('\n')
            .Where(line =>
                IsVisible(ResourceType.Topic, ValueAfter("topic=\"", line))
                && IsVisible(ResourceType.Topic, ValueAfter("exchange=\"", line))
                && IsVisible(ResourceType.Group, ValueAfter("group=\"", line))
            );
        return Encoding.UTF8.GetBytes(string.Join('\n', lines));

        bool IsVisible(ResourceType type, string? name) => name is null || access.Allows(AclOperation.Describe, new(type, name));
    }

    /// <summary>Extracts the unescaped value of a label from a Prometheus line; null if the label is absent.</summary>
    private static string? ValueAfter(string opening, string line)
    {
        var at = line.IndexOf(opening, StringComparison.Ordinal);
        if (at < 0)
            return null;
        var value = new StringBuilder();
        for (at += opening.Length; at < line.Length - 1 && line[at] != '"'; at++)
        {
            var isEscape = line[at] == '\\';
            at += isEscape ? 1 : 0;
            value.Append(isEscape && line[at] == 'n' ? '\n' : line[at]);
        }

        return value.ToString();
    }
}
