using LogCluster.Metadata.Images;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Protocols;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Security.Sasl;

namespace LogCluster.Amqp.Management;

/// <summary>Installs the definitions and the default user at each node startup, as RabbitMQ does.</summary>
/// <param name="Definitions">The definitions files, each with its setting and path for error messages.</param>
/// <param name="User">The default user to create, or null.</param>
public sealed record Installation(IReadOnlyList<(string Origin, byte[] Json)> Definitions, DefaultUser? User)
{
    /// <summary>
    /// Imports the definitions and creates the default user. Throws <see cref="BrokerConfigurationException"/> with a one-sentence message,
    /// or <see cref="IOException"/> while other nodes are unavailable.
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
            if (User is not (null or { Name: ClientLogin.Guest, Password: ClientLogin.Guest }) && Definitions is [] && AdmitsGuest(call))
                throw AmqpException.Precondition(
                    "a previous start created guest, who could still connect; use a new volume, or replace guest through the API first"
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

    private static void Warn(ApiCall call, string reason) => call.Node.LogOf(LogArea.Node).LogRabbitInstallationIncomplete(reason);

    private static bool HasUsers(ApiCall call) =>
        call.Users.Names.Any(user => call.Users.IsRabbitUser(user) && call.Users.HasPassword(user));

    private static bool AdmitsGuest(ApiCall call) => RabbitHashes.Fits(call.Users.HashOf(ClientLogin.Guest) ?? [], ClientLogin.Guest);

    private static void RequireLogins(ApiCall call, DefaultUser user)
    {
        call.Users.RequireChange(user.Name);
        var open = call.Node.Config.AmqpListeners.FirstOrDefault(listener =>
            call.Node.Runtime.Authentication.AdmitsStrangers(listener.Split("://")[0].ToUpperInvariant())
        );
        if (open is not null)
            throw AmqpException.Precondition($"guest could still connect at {open}, which requires no authentication");
    }

    private static async Task PrepareAsync(ApiCall call)
    {
        // The body is used until the installation ends, and then left to the garbage collector.
        _ = await call.ReadBodyAsync();
        await call.UntilAsync(() => Task.FromResult(call.Topology.HasLease));
    }

    /// <summary>
    /// Creates the default user only once, so that a deletion or demotion persists. If no other user can grant access, configuring a new
    /// name creates another default user.
    /// </summary>
    private static async Task InstallAsync(ApiCall call, DefaultUser user, bool hadUsers)
    {
        var mark = new CatalogEntry(new(CatalogKind.DefaultUser, Name: user.Name));
        var wasInstalled = call.Catalog.Current.Reflects(mark);
        if (!wasInstalled && !call.Users.HasPassword(user.Name) && (user.IsImplied ? !HasUsers(call) : user.OwnsCluster || !hadUsers))
            await AddAsync(call, user);
        if (call.Users.HasPassword(user.Name))
            await call.Catalog.ApplyAsync(mark);
        if (
            user.OwnsCluster
            && !call.Users.Names.Any(name => call.Users.TagsOf(name).Contains(AmqpAccess.Administrator, StringComparer.Ordinal))
        )
            Warn(call, "no user has the administrator tag; to create one, set RABBITMQ_DEFAULT_USER to a new name");
    }

    /// <summary>
    /// Creates the default user with its tags and permissions. The password is set last, so the next startup completes a creation
    /// interrupted by a crash.
    /// </summary>
    private static async Task AddAsync(ApiCall call, DefaultUser user)
    {
        await call.Catalog.ApplyAsync(
            call.Users.EntryOf(user.Name),
            UserCalls.TagsEntry(user.Name, user.Tags),
            new(new(CatalogKind.Permission, user.Name, user.VirtualHost), user.Patterns)
        );
        await call.Users.InstallPasswordsAsync([new(user.Name, RabbitHashes.Of(user.Password), user.Password)]);
    }
}

/// <summary>The first user of a cluster: by default an administrator with all permissions in one virtual host.</summary>
/// <param name="Origin">The setting that configured the user, for error messages.</param>
public sealed record DefaultUser(string Name, string Password, string VirtualHost, string Origin)
{
    /// <summary>Whether this user is implicit rather than configured. Users in the definitions replace an implicit user.</summary>
    public bool IsImplied { get; init; }

    public required IReadOnlyList<string> Tags { get; init; }

    /// <summary>The user's permission patterns, in <see cref="PermissionKind"/> order.</summary>
    public required IReadOnlyList<string> Patterns { get; init; }

    /// <summary>Whether RabbitMQ settings alone enabled authentication, so that the cluster has no superuser.</summary>
    public bool OwnsCluster { get; init; }

    public override string ToString() => Name;
}
