using System.Text.Json.Nodes;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>Lists and changes the <see cref="AmqpLimits"/> of a subject, which is a user or a virtual host.</summary>
internal sealed class LimitCalls(ApiCall call, bool isOfUsers)
{
    private string[] Names => [AmqpLimits.Connections, isOfUsers ? AmqpLimits.Channels : AmqpLimits.Queues];

    public JsonObject ValuesOf(string subject) =>
        new(
            Names
                .Select(name => call.Catalog.Current.Find(KeyOf(subject, name)))
                .OfType<CatalogEntry>()
                .Select(limit => KeyValuePair.Create(limit.Key.Name, (JsonNode?)AmqpLimits.ValueOf(limit)))
        );

    /// <summary>Lists the limits that the caller may see.</summary>
    /// <param name="only">The user or virtual host to list, or null for all that are visible.</param>
    public List<JsonObject> Visible(string? only) =>
        [
            .. from subject in isOfUsers
                ? new UserCalls(call).Visible()
                : call.Hosts(host: null).Intersect(call.Scope(only), StringComparer.Ordinal)
            let values = ValuesOf(subject)
            where values.Count > 0 && subject == (only ?? subject)
            select new JsonObject { [isOfUsers ? "user" : "vhost"] = subject, ["value"] = values },
        ];

    /// <summary>
    /// Authorizes and validates a JSON object that maps limit names to values. Returns the catalog entries to store, or throws
    /// <see cref="AmqpException"/>.
    /// </summary>
    public List<CatalogEntry> Plan(string subject, JsonInput limits) =>
        [.. limits.Keys.Select(name => Plan(subject, name, limits.Number<long>(name)))];

    public async Task<ManagementResponse> ChangeAsync(string subject, string name, bool deletes)
    {
        var change = Plan(subject, name, deletes ? null : call.Body.Number<long>("value"));
        if (!(isOfUsers ? call.Users.Exists(subject) : call.HasHost(subject)))
            return ManagementResponse.Missing;
        await call.Catalog.ApplyAsync(change);
        return ManagementResponse.Done;
    }

    private CatalogEntry Plan(string subject, string name, long? value)
    {
        if (isOfUsers)
            call.Users.RequireChange(subject);
        else
            call.RequireOnCluster("limits", AclOperation.AlterConfigs);
        return !Names.Contains(name, StringComparer.Ordinal)
                ? throw AmqpException.Precondition($"the limit must be {string.Join(" or ", Names)}")
            : value is null ? CatalogEntry.Removal(KeyOf(subject, name))
            : call.Catalog.Checked(new(KeyOf(subject, name), $"{value}"));
    }

    private CatalogKey KeyOf(string subject, string name) =>
        new(CatalogKind.Limit, isOfUsers ? subject : "", isOfUsers ? "" : subject, name);
}
