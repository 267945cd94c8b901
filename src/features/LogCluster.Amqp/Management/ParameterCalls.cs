using System.Text.Json.Nodes;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Serves the calls for global and runtime parameters. RabbitMQ exports operator policies and virtual host limits as runtime parameters.
/// </summary>
internal sealed class ParameterCalls(ApiCall call)
{
    private const string OperatorPolicy = "operator_policy";
    private const string HostLimits = "vhost-limits";
    private const int JsonLengthMax = 8_000;

    /// <summary>The stored global parameters that the caller may see.</summary>
    public IEnumerable<JsonObject> StoredGlobal =>
        from entry in call.AllowsOnCluster(AclOperation.DescribeConfigs) ? call.Catalog.All(CatalogKind.GlobalParameter) : []
        select new JsonObject { ["name"] = entry.Key.Name, ["value"] = JsonNode.Parse(entry.Values[0]) };

    public IEnumerable<JsonObject> Global => StoredGlobal.Append(new ClusterCalls(call).Id);

    /// <summary>Returns whether an import stores a global parameter. RabbitMQ's internal parameters are skipped.</summary>
    public static bool IsImported(JsonInput entry) =>
        entry.Name("name") is not (ClusterCalls.IdParameter or "imported_definition_hash_value");

    /// <summary>
    /// Authorizes and validates a global parameter, reading its value from the given JSON field. Returns the catalog entry to store.
    /// </summary>
    public CatalogEntry PlanGlobal(string name, JsonInput json, string field = "value")
    {
        call.RequireOnCluster("global parameters", AclOperation.AlterConfigs);
        return name != ClusterCalls.IdParameter && json.Find(field)?.GetRawText() is { Length: <= JsonLengthMax } value
            ? call.Catalog.Checked(new(new(CatalogKind.GlobalParameter, Name: name), value))
            : throw AmqpException.Precondition($"{field} is missing or exceeds {JsonLengthMax} characters, or the parameter is read-only");
    }

    public async Task<ManagementResponse> PutGlobalAsync(string name, string field = "value")
    {
        var entry = PlanGlobal(name, call.Body, field);
        var isNew = call.Catalog.Current.Find(entry.Key) is null && entry.Key != ClientLogin.ClusterNameKey;
        await call.Catalog.ApplyAsync(entry);
        return ManagementResponse.Stored(isNew);
    }

    public async Task<ManagementResponse> DeleteGlobalAsync(string name)
    {
        call.RequireOnCluster("global parameters", AclOperation.AlterConfigs);
        if (call.Catalog.Current.Find(new(CatalogKind.GlobalParameter, Name: name)) is not { } entry)
            return ManagementResponse.Missing;
        await call.Catalog.RemoveAsync([entry]);
        return ManagementResponse.Done;
    }

    /// <summary>Lists the runtime parameters. A null virtual host or component stands for all.</summary>
    public List<JsonObject> Visible(string? host, string? component = null)
    {
        var limits = new LimitCalls(call, isOfUsers: false)
            .Visible(host)
            .Select(row => RowOf(HostLimits, $"{row["vhost"]}", "limits", row["value"]!.DeepClone()));
        var policies = new PolicyCalls(call, isOperator: true)
            .Visible(host)
            .Select(policy => RowOf(OperatorPolicy, policy.VirtualHost, policy.Name, PolicyCalls.ValueOf(policy)));
        return [.. limits.Concat(policies).Where(row => component is null || $"{row["component"]}" == component)];
    }

    /// <summary>Authorizes and validates a runtime parameter of the definitions, and returns the function that stores it.</summary>
    public Func<Task> Plan(string host, JsonInput entry)
    {
        switch (entry.Name("component"))
        {
            case HostLimits:
                var limits = new LimitCalls(call, isOfUsers: false).Plan(host, entry.Inner("value"));
                return () => call.Catalog.ApplyAsync(limits);
            case OperatorPolicy:
                var policies = new PolicyCalls(call, isOperator: true);
                _ = policies.Checked(host, entry.Name("name"), entry.Inner("value"));
                return () => policies.SetAsync(host, entry.Name("name"), entry.Inner("value"));
            case var other:
                throw AmqpException.Precondition($"LogCluster has no {other}, which the parameter '{entry.Name("name")}' is for");
        }
    }

    private static JsonObject RowOf(string component, string host, string name, JsonNode value) =>
        new()
        {
            ["value"] = value,
            ["vhost"] = host,
            ["component"] = component,
            ["name"] = name,
        };
}
