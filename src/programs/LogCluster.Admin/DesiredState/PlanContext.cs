using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Security;
using LogCluster.Core.Security;

namespace LogCluster.Admin.DesiredState;

/// <summary>What the planners of one <see cref="StateChange"/> share. They run one at a time.</summary>
internal sealed class PlanContext(AdminClient admin, StatePlan plan, IReadOnlyList<string> prunedPrefixes, bool validates)
{
    public AdminClient Admin => admin;

    public StatePlan Plan => plan;

    /// <summary>Whether the cluster validates each change, which requires the permissions to make it.</summary>
    public bool Validates => validates;

    public bool IsPruning => prunedPrefixes.Count > 0;

    public int PrunedCount { get; private set; }

    public bool Prunes(string? name) => name is not null && prunedPrefixes.Any(prefix => name.StartsWith(prefix, StringComparison.Ordinal));

    /// <summary>Returns the deletion of an unlisted resource, and counts it, so that the plan requires a confirmation.</summary>
    public ResourceChange Prune(string kind, string name, params IReadOnlyList<Difference> fields)
    {
        PrunedCount++;
        return new(kind, name, ResourceAction.Delete, fields);
    }

    /// <summary>Checks the caller's permission for requests that have no validate-only mode. Apache Kafka does not report it.</summary>
    /// <param name="change">The subject of the error message, such as "Deleting topic orders".</param>
    public async Task RequirePermissionAsync(AclOperation operation, PermissionScope scope, string name, string change, string host = "")
    {
        if (validates && await new PermissionClient(admin.Cluster).ListAsync(scope, name, host) is { } own && !own.Contains(operation))
            throw new AdminException($"{change} requires the {AclWords.Of(operation)} permission on the {AclWords.Of(scope)}.");
    }
}
