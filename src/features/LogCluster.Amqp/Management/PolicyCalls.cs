using System.Text.Json.Nodes;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Serves the policy calls. Policies affect all users' queues, so they are authorized as cluster settings unless the caller is a
/// policymaker.
/// </summary>
/// <param name="isOperator">Selects operator policies, which a policymaker may read but not change.</param>
internal sealed class PolicyCalls(ApiCall call, bool isOperator = false)
{
    public static JsonObject RowOf(PolicyRecord policy)
    {
        var row = ValueOf(policy);
        row.Insert(0, "vhost", policy.VirtualHost);
        row.Insert(1, "name", policy.Name);
        return row;
    }

    public static JsonObject ValueOf(PolicyRecord policy) =>
        new()
        {
            ["pattern"] = policy.Pattern,
            ["apply-to"] = policy.ApplyTo,
            ["definition"] = new FieldTable(policy.Definition).ToJson(),
            ["priority"] = policy.Priority,
        };

    public List<PolicyRecord> Visible(string? host)
    {
        if (!IsPolicymakerIn(host))
            call.RequireOnCluster("policies", AclOperation.DescribeConfigs);
        return call.AllowsOnCluster(AclOperation.DescribeConfigs)
            ? All(host)
            : All(host).FindAll(policy => IsPolicymakerIn(policy.VirtualHost));
    }

    public ManagementResponse Read(string host, string name) =>
        call.One(Visible(host).Where(policy => policy.Name == name).Select(RowOf).FirstOrDefault());

    public void RequireChange(string host)
    {
        if (isOperator || !IsPolicymakerIn(host))
            call.RequireOnCluster("policies", AclOperation.AlterConfigs);
        if (!call.IsAdministrator)
            call.Permissions.RequireUnblocked(host);
    }

    public PolicyRecord Checked(string host, string name, JsonInput json)
    {
        // First, because the check of a policy compiles its pattern.
        RequireChange(host);
        var policy = new PolicyRecord
        {
            IsOperator = isOperator,
            VirtualHost = host,
            Name = name,
            Pattern = json.Text("pattern"),
            ApplyTo = json.Name("apply-to", "all"),
            Priority = json.Number<int>("priority", 0),
            Definition = json.Table("definition").Bytes,
            Owner = call.Permissions.AsOwner(isUnderPermission: call.IsAdministrator || IsPolicymakerIn(host)),
            TopicPermission = isOperator || call.IsAdministrator ? [] : [.. call.Permissions.TopicPermissionIn(host)?.Values ?? []],
            RestsOnTag =
                call.Request.Caller != AmqpAccess.Installer && !call.Permissions.Allows(AclOperation.AlterConfigs, Resource.Cluster),
        };
        AmqpPolicy.Check(policy);
        new AmqpPolicy(policy).CheckCost(call.Topology.Destinations);
        if (
            new FieldTable(policy.Definition).Find(QueueOptions.RetryTypeKey) is not null
            && !QueueBehavior.OfNewQueue(call.Node).FollowsRabbit43
        )
            throw AmqpException.Precondition($"invalid key '{QueueOptions.RetryTypeKey}' in policy '{name}': {QueueBehavior.Rabbit43Need}");
        return policy;
    }

    /// <summary>Rejects what <see cref="SetAsync"/> would reject, and changes nothing. Our tools call it for their previews.</summary>
    public ManagementResponse Validate(string host, string name, JsonInput json)
    {
        FindForChange(host, name);
        Checked(host, name, json);
        return ManagementResponse.Done;
    }

    public async Task<ManagementResponse> SetAsync(string host, string name, JsonInput json)
    {
        var former = FindForChange(host, name);
        var policy = Checked(host, name, json);
        await call.ChangeAsync(policy);
        var replaced = former is null ? "" : $", which was {RowOf(former).ToJsonString()}";
        call.Permissions.Audit($"set the {(isOperator ? "operator " : "")}policy {RowOf(policy).ToJsonString()}{replaced}");
        return ManagementResponse.Stored(isNew: former is null);
    }

    public async Task<ManagementResponse> DeleteAsync(string host, string name)
    {
        if (FindForChange(host, name) is not { } policy)
            return ManagementResponse.Missing;
        await call.ChangeAsync(new TopologyRemoval { Id = policy.Id });
        call.Permissions.Audit($"deleted {Destination.Describe("policy", name, host)}");
        return ManagementResponse.Done;
    }

    /// <summary>Returns whether the caller has the policymaker tag and a permission in the virtual host.</summary>
    /// <param name="host">The virtual host, or null to check only the tag.</param>
    public bool IsPolicymakerIn(string? host) =>
        call.Permissions.HasTag("policymaker") && (host is null || call.HostPermissions.HasPermissionIn(host));

    private PolicyRecord? FindForChange(string host, string name)
    {
        RequireChange(host);
        return All(host).Find(policy => policy.Name == name);
    }

    private List<PolicyRecord> All(string? host)
    {
        var hosts = call.Scope(host);
        return
        [
            .. call
                .Topology.Policies.Select(policy => policy.Record)
                .Where(policy => hosts.Contains(policy.VirtualHost) && policy.IsOperator == isOperator)
                .OrderBy(policy => (policy.VirtualHost, policy.Name)),
        ];
    }
}
