using LogCluster.Amqp.Connections;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Security.Sasl;

namespace LogCluster.Amqp.Management;

/// <summary>The definitions and the default user with which a node starts, as RabbitMQ does. Each start repeats it.</summary>
/// <param name="Definitions">The files, each with the setting and the path that an error names.</param>
/// <param name="User">Null for none.</param>
public sealed record Installation(IReadOnlyList<(string Origin, byte[] Json)> Definitions, DefaultUser? User)
{
    private static readonly ResourceType[] OfKafka = [ResourceType.Topic, ResourceType.Group, ResourceType.TransactionalId];

    /// <summary>
    /// Throws <see cref="BrokerConfigurationException"/> with one plain sentence, and <see cref="IOException"/> while other nodes are
    /// missing.
    /// </summary>
    internal async Task RunAsync(QueueFrontend frontend)
    {
        var call = new ApiCall(frontend, new(AmqpAccess.Installer, "POST", "definitions"));
        var origin = User?.Origin;
        try
        {
            var hadUsers = HasUsers(call);
            if (User is not null)
                RequireLogins(call, User);
            bool? isInUse = null;
            foreach (var file in Definitions)
            {
                origin = file.Origin;
                var import = new ApiCall(
                    frontend,
                    call.Request with
                    {
                        ReadBodyAsync = () => Task.FromResult<ReadOnlyMemory<byte>>(file.Json),
                    }
                )
                {
                    AdmitsGuest = User?.OwnsCluster == true,
                };
                await PrepareAsync(import);
                // Clients can make an entry fail, for instance by replacing its queue. That must not keep the node from starting.
                isInUse ??= call.Topology.Destinations.Count > 0;
                await new DefinitionCalls(import, host: null)
                {
                    SkipsRefused = isInUse.Value,
                    Warn = reason => Warn(call, $"in {file.Origin}, {reason}"),
                }.ImportAsync();
            }

            origin = User?.Origin;
            if (User is not null)
                await InstallAsync(call, User, hadUsers);
            // A file may name guest on purpose. Otherwise it stems from a start without this user, who was meant to replace it.
            if (User is not (null or { Name: Handshake.Guest, Password: Handshake.Guest }) && Definitions is [] && AdmitsGuest(call))
                throw AmqpException.Precondition(
                    "an earlier start has created guest, who would still get in; use a new volume, or replace guest through the API first"
                );
        }
        catch (AmqpException e) when (ManagementResponse.Of(e).Status < 500)
        {
            throw new BrokerConfigurationException($"{origin} cannot be used: {e.Message}.");
        }
        catch (AmqpException e)
        {
            throw new IOException(e.Message, e);
        }
    }

    private static void Warn(ApiCall call, string reason) =>
        call.Node.Runtime.Logging.Of(LogArea.Node).LogRabbitInstallationIncomplete(reason);

    private static bool HasUsers(ApiCall call) =>
        call.Users.Names.Any(user => call.Users.HashOf(user) is not null || call.Users.GrantsOf(user) is [_, ..]);

    private static bool AdmitsGuest(ApiCall call) => RabbitHashes.Fits(call.Users.HashOf(Handshake.Guest) ?? [], Handshake.Guest);

    private static void RequireLogins(ApiCall call, DefaultUser user)
    {
        call.Users.RequireChange(user.Name);
        var open = call.Node.Config.AmqpListeners.FirstOrDefault(listener =>
            call.Node.Runtime.Authentication.AdmitsStrangers(listener.Split("://")[0].ToUpperInvariant())
        );
        if (open is not null)
            throw AmqpException.Precondition($"guest would still get in at {open}, which asks for no login");
    }

    private static async Task PrepareAsync(ApiCall call)
    {
        // Release 0.9.0 would give the owner of these bindings no rights.
        if (call.Node.Authorizer.Policy is not null && call.Node.Image.OwnLevel < FeatureLevels.AmqpUsersOwnLevel)
            throw AmqpException.Precondition("the upgrade of the cluster is not finalized");
        await call.ReadBodyAsync();
        await call.UntilAsync(() => Task.FromResult(call.Topology.HasLease));
    }

    /// <summary>A default user that somebody has deleted must not come back. Its ACLs outlast it, so only a new name replaces it.</summary>
    private static async Task InstallAsync(ApiCall call, DefaultUser user, bool hadUsers)
    {
        var owners = call.Node.Image.Acls.Set.Of(ResourceType.Cluster).Select(acl => Principal.TryParse(acl.Principal)?.Name ?? "");
        var lacksOwner = user.OwnsCluster && !owners.Any(name => name == user.Name || name == Acl.Wildcard || call.Users.Exists(name));
        if (!call.Users.Exists(user.Name) && (user.IsImplied ? !HasUsers(call) : lacksOwner || !hadUsers))
            await AddAsync(call, user);
        else if (lacksOwner && MayOwnCluster(call, user))
            await GrantClusterAsync(call, user.Name);
        else if (lacksOwner)
            Warn(
                call,
                "no user has rights for Kafka's protocol, which logctl and the console need; name a new one in RABBITMQ_DEFAULT_USER"
            );
    }

    /// <summary>Its password must be the operator's. Rights on all topics would lift each limit that the definitions give it.</summary>
    private static bool MayOwnCluster(ApiCall call, DefaultUser user) =>
        (call.Users.HasInstalledPassword(user.Name) || RabbitHashes.Fits(call.Users.HashOf(user.Name) ?? [], user.Password))
        && call.Users.TagsOf(user.Name).Contains(AmqpAccess.Administrator, StringComparer.Ordinal)
        && !new PermissionCalls(call).HasNarrow(user.Name);

    /// <summary>The password comes last, so the next start completes what a crash has interrupted.</summary>
    private static async Task AddAsync(ApiCall call, DefaultUser user)
    {
        await call.Users.ReplaceAsync([new UserCalls(call).PlanTags(user.Name, [AmqpAccess.Administrator], dropsPermissions: false)]);
        await new PermissionCalls(call).GrantAllAsync(user.VirtualHost, user.Name);
        if (user.OwnsCluster)
            await GrantClusterAsync(call, user.Name);
        await call.Users.InstallPasswordsAsync([new(user.Name, RabbitHashes.Of(user.Password), user.Password)]);
    }

    private static Task GrantClusterAsync(ApiCall call, string user)
    {
        var all = UserDirectory.Allow(user, AclOperation.All, Acl.Wildcard);
        var ofCluster = all with { Type = ResourceType.Cluster, Name = Resource.Cluster.Name };
        return call.Users.ReplaceAsync([], [.. OfKafka.Select(type => all with { Type = type }), ofCluster]);
    }
}

/// <summary>The first user of a cluster: an administrator with all permissions in one virtual host.</summary>
/// <param name="Origin">The setting that an error names.</param>
public sealed record DefaultUser(string Name, string Password, string VirtualHost, string Origin)
{
    /// <summary>No setting names it, so the users of the definitions replace it.</summary>
    public bool IsImplied { get; init; }

    /// <summary>It also gets all rights of Kafka's protocol, because no other user could grant them.</summary>
    public bool OwnsCluster { get; init; }

    public override string ToString() => Name;
}
