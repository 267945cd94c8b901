using System.Text.Json.Nodes;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Protocols;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Serves the virtual host calls. Virtual hosts are listed in a cluster setting, so a change requires permission to alter that setting.
/// </summary>
internal sealed class HostCalls(ApiCall call)
{
    private const string HostsKey = "amqp.virtual.hosts";
    private const string ClassicHostsKey = "amqp.classic.virtual.hosts";
    private const string QuorumHostsKey = "amqp.quorum.virtual.hosts";
    private const string NotesKey = "amqp.virtual.host.notes";
    private const string TypeField = "default_queue_type";
    private const string ProtectionField = "protected_from_deletion";

    /// <summary>
    /// Validates a virtual host. Throws <see cref="AmqpException"/> for an unsupported name or setting, or a missing permission.
    /// </summary>
    public void Check(string host, JsonInput settings)
    {
        if (host.Length == 0 || host != host.Trim() || host.Contains(',', StringComparison.Ordinal))
            throw AmqpException.Precondition($"the name '{host}' of a vhost is empty, has a comma, or has spaces around it");
        if (settings.Flag("tracing"))
            throw AmqpException.Precondition("tracing is not supported; read the topic of a queue instead");
        _ = PlanEntries(host, settings);
        if (DefaultTypeIn(settings) is not (null or "classic" or "quorum"))
            throw AmqpException.Precondition($"{TypeField} must be classic or quorum");
        if (Changes(host, settings))
            call.RequireOnCluster($"vhost '{host}'", AclOperation.AlterConfigs);
    }

    public JsonObject DefinitionOf(string host) => new() { ["name"] = host, ["metadata"] = MetadataOf(host) };

    public async Task<ManagementResponse> ReadAsync(string? host)
    {
        var queues = call.Visible<AmqpQueue>(host);
        var leaders = await call.Survey.LeadersAsync(queues);
        var byHost = queues.ToLookup(queue => queue.VirtualHost, StringComparer.Ordinal);
        return host is null ? call.Many(call.Hosts(host), RowOf) : call.One(RowOf(host));

        JsonObject RowOf(string name) =>
            new QueueTotals([.. byHost[name].SelectMany(queue => leaders[queue.Id])]).AddCounts(
                NoteOf(name)
                    .AddTo(
                        new()
                        {
                            ["name"] = name,
                            ["tracing"] = false,
                            ["limits"] = new LimitCalls(call, isOfUsers: false).ValuesOf(name),
                            ["metadata"] = MetadataOf(name),
                            [ProtectionField] = IsProtected(name),
                            ["cluster_state"] = new JsonObject(
                                call.Node.Image.Brokers.Values.Select(broker =>
                                    KeyValuePair.Create(
                                        ClientLogin.NameOf(broker.Id),
                                        (JsonNode?)(broker.IsFenced ? "nodedown" : "running")
                                    )
                                )
                            ),
                            [TypeField] = DefaultTypeOf(name),
                        }
                    )
            );
    }

    /// <summary>Adds a virtual host, or changes its description, tags or default queue type.</summary>
    public async Task<ManagementResponse> PutAsync(string host, JsonInput settings)
    {
        var (isNew, type) = (!call.HasHost(host), DefaultTypeIn(settings) ?? DefaultTypeOf(host));
        Check(host, settings);
        await call.Catalog.ApplyAsync(PlanEntries(host, settings));
        if (!Changes(host, settings))
            return ManagementResponse.Done;
        await SetNoteAsync(NoteOf(host).With(settings));
        // First the type, so that no queue is declared without it.
        await AlterAsync(QuorumHostsKey, host, adds: type == "quorum");
        await AlterAsync(ClassicHostsKey, host, adds: type == "classic" && call.Node.Config.AmqpDefaultQueueType != type);
        await AlterAsync(HostsKey, host, adds: true);
        call.Permissions.Audit(isNew ? $"added vhost '{host}'" : $"changed vhost '{host}', whose default queue type is {type}");
        return ManagementResponse.Stored(isNew);
    }

    /// <summary>
    /// Adds or updates a virtual host for a direct API call. As in RabbitMQ, a RabbitMQ user who creates a virtual host receives full
    /// permissions in it.
    /// </summary>
    public async Task<ManagementResponse> PutAndGrantAsync(string host)
    {
        var (isNew, user) = (!call.HasHost(host), call.Request.Caller.Principal.Name);
        var response = await PutAsync(host, call.Body);
        if (isNew && call.Users.IsRabbitUser(user) && call.Users.MayChange(user))
            await call.Catalog.ApplyAsync(CatalogEntry.FullPermission(new(CatalogKind.Permission, user, host)));

        return response;
    }

    /// <summary>
    /// Deletes a virtual host and its contents, with the caller's permissions. The host stays listed until empty, so a failed call can be
    /// retried.
    /// </summary>
    public async Task<ManagementResponse> DeleteAsync(string host)
    {
        call.RequireOnCluster($"vhost '{host}'", AclOperation.AlterConfigs);
        if (IsProtected(host))
            return ManagementResponse.Error(412, "precondition_failed", $"vhost '{host}' is protected from deletion");
        await EmptyAsync(call.Existing(host));
        await call.Catalog.RemoveAsync(call.Catalog.Current.Entries.Where(entry => entry.Key.VirtualHost == host));
        await SetNoteAsync(new(host));
        await AlterAsync(QuorumHostsKey, host, adds: false);
        await AlterAsync(ClassicHostsKey, host, adds: false);
        await AlterAsync(HostsKey, host, adds: false);
        call.Permissions.Audit($"deleted vhost '{host}'");
        var connections = await call.ListConnectionsAsync(host);
        await call.UntilAsync(() => call.Survey.TryCloseAsync(connections, $"vhost '{host}' is deleted"));

        // Its clients may have declared their queues again.
        await EmptyAsync(host);
        var policies = call.Topology.Policies.Select(policy => policy.Record).Where(policy => policy.VirtualHost == host);
        foreach (
            var id in EntriesOf(host).OfType<AmqpExchange>().Select(exchange => exchange.Id).Concat(policies.Select(policy => policy.Id))
        )
            await call.ChangeAsync(new TopologyRemoval { Id = id });
        return ManagementResponse.Done;
    }

    public async Task<ManagementResponse> ProtectAsync(string host, bool isProtected)
    {
        var change = PlanProtection(host, isProtected);
        call.Existing(host);
        await call.Catalog.ApplyAsync(change);
        return ManagementResponse.Done;
    }

    private static CatalogKey ProtectionOf(string host) => new(CatalogKind.DeletionProtection, VirtualHost: host);

    private bool IsProtected(string host) => call.Catalog.Current.Find(ProtectionOf(host)) is not null;

    private CatalogEntry PlanProtection(string host, bool isProtected)
    {
        call.RequireOnCluster($"vhost '{host}'", AclOperation.AlterConfigs);
        return isProtected ? call.Catalog.Checked(new(ProtectionOf(host))) : CatalogEntry.Removal(ProtectionOf(host));
    }

    private List<CatalogEntry> PlanEntries(string host, JsonInput settings)
    {
        var entries = new LimitCalls(call, isOfUsers: false).Plan(host, settings.Inner("limits"));
        if (settings.Flag(ProtectionField) || settings.Inner("metadata").Flag(ProtectionField))
            entries.Add(PlanProtection(host, isProtected: true));
        return entries;
    }

    private JsonObject MetadataOf(string host)
    {
        var metadata = NoteOf(host).AddTo(new() { [TypeField] = DefaultTypeOf(host) });
        if (IsProtected(host))
            metadata[ProtectionField] = true;
        return metadata;
    }

    /// <summary>Returns the default queue type in the settings, or null. An export stores the type in its metadata object.</summary>
    private static string? DefaultTypeIn(JsonInput settings) =>
        settings.Text(TypeField, settings.Inner("metadata").Text(TypeField, "")) is not ("" or "undefined") and var type ? type : null;

    private bool Changes(string host, JsonInput settings) =>
        NoteOf(host).With(settings) != NoteOf(host)
        || !call.HasHost(host)
        || (DefaultTypeIn(settings) is { } type && type != DefaultTypeOf(host));

    private HostNote NoteOf(string host) =>
        call.Node.Config.AmqpVirtualHostNotes.Select(HostNote.Parse).LastOrDefault(note => note.Host == host) ?? new(host);

    private async Task SetNoteAsync(HostNote note)
    {
        if (note != new HostNote(note.Host))
            await AlterAsync(NotesKey, note.Entry, adds: true);
        foreach (
            var entry in call.Node.Config.AmqpVirtualHostNotes.Where(entry =>
                entry != note.Entry && HostNote.Parse(entry).Host == note.Host
            )
        )
            await AlterAsync(NotesKey, entry, adds: false);
    }

    private string DefaultTypeOf(string host) => call.Node.DefaultsToQuorum(host) ? "quorum" : "classic";

    private List<Destination> EntriesOf(string host) => call.Topology.Destinations.FindAll(entry => entry.VirtualHost == host);

    /// <summary>
    /// Deletes the queues and exchanges of a virtual host. Skips exclusive queues, which end with their connections, and standard
    /// exchanges, which clients cannot delete.
    /// </summary>
    private Task EmptyAsync(string host) => call.AsAdministratorAsync(host, async client =>
        {
            foreach (
                var entry in EntriesOf(host)
                    .Where(entry => entry is AmqpQueue queue ? queue.Record.Connection.IsZero : ExchangeOperations.IsDeletable(entry.Name))
            )
                await client.DeleteAsync(entry);
        });

    /// <summary>Adds or removes a virtual host or its note in a list setting. Completes when every node has applied the change.</summary>
    private async Task AlterAsync(string key, string host, bool adds)
    {
        if (IsDone())
            return;
        // The controller changes a list in one step, but knows nothing of a list in the files of the nodes.
        var hosts = call.Node.Config.List(key);
        var isFromFile = call.Node.Config.Effective(key).Source == ConfigSource.StaticBroker;
        SettingChange change = isFromFile
            ? new(key, string.Join(',', adds ? hosts.Append(host) : hosts.Where(other => other != host)))
            : new(key, host, adds ? ConfigOperation.Append : ConfigOperation.Subtract);
        if (await call.Node.Cluster.ConfigureAsync(ConfigResource.AllBrokers, change) is { } rejection)
            throw AmqpException.Precondition($"{key} cannot be changed: {rejection.Message}");
        await call.UntilAsync(() => Task.FromResult(IsDone()));
        await call.SpreadMetadataAsync();

        bool IsDone() => call.Node.Config.List(key).Contains(host, StringComparer.Ordinal) == adds;
    }
}

/// <summary>The description and tags of a virtual host. Both are informational only.</summary>
/// <param name="Tags">A comma-separated list of tags.</param>
internal sealed record HostNote(string Host, string Description = "", string Tags = "")
{
    private const int LengthMax = 1_000;

    /// <summary>The note, encoded as an entry of the list setting.</summary>
    public string Entry => string.Join(':', new[] { Host, Description, Tags }.Select(Uri.EscapeDataString));

    public static HostNote Parse(string entry) =>
        Array.ConvertAll(entry.Split(':'), Uri.UnescapeDataString) is [var host, var description, var tags]
            ? new(host, description, tags)
            : new("");

    /// <summary>
    /// Returns this note with the description and tags from the settings, or from an export's metadata object. Omitted values are
    /// unchanged.
    /// </summary>
    public HostNote With(JsonInput settings)
    {
        var metadata = settings.Inner("metadata");
        var withTags = settings.Find("tags") is null ? metadata : settings;
        var note = new HostNote(
            Host,
            settings.Text("description", metadata.Text("description", Description)),
            withTags.Find("tags") is null ? Tags : string.Join(',', withTags.Words("tags"))
        );
        return note.Description.Length + note.Tags.Length <= LengthMax
            ? note
            : throw AmqpException.Precondition($"the description and the tags of a vhost have at most {LengthMax} characters");
    }

    public JsonObject AddTo(JsonObject row)
    {
        row["description"] = Description;
        row["tags"] = Tags.Split(',', StringSplitOptions.RemoveEmptyEntries).ToJson();
        return row;
    }
}
