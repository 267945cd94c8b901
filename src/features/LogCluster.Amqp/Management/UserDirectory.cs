using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Rules;
using LogCluster.Security.Sasl;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Reads users and changes their credentials for one API call. Administrators may lack Kafka permissions, so changes use the node's own
/// principal once <see cref="RequireChange(string)"/> has authorized them. A change completes when this node has applied it.
/// </summary>
internal sealed class UserDirectory(ApiCall call)
{
    private const int SaltBytes = 32;

    private (AclImage Of, ILookup<string, Acl> Acls)? _byPrincipal;

    /// <summary>Why this cluster cannot enforce passwords and permissions, as a clause; null if it can.</summary>
    public string? Obstacle =>
        !call.Node.Runtime.Authentication.HasScram ? "no listener requires SCRAM authentication"
        : call.Node.Services.Authorizer.Policy is not { AllowsWithoutAcl: false }
            ? "enforcing permissions requires authorizer.class.name, without allow.everyone.if.no.acl.found"
        : Image.FindObstacle(ReleaseLevel.V011);

    /// <summary>
    /// The names of all users in the metadata, including users left without passwords by a restore without the backup key.
    /// </summary>
    public IEnumerable<string> Names =>
        Image.Credentials.Users.Keys.Union(call.Catalog.All(CatalogKind.User).Select(entry => entry.Key.User), StringComparer.Ordinal);

    /// <summary>Whether the caller has the Kafka permission to change any user.</summary>
    private bool MayChangeAll =>
        call.Request.Caller == AmqpAccess.Installer || call.Permissions.Allows(AclOperation.Alter, Resource.Cluster);

    private MetadataImage Image => call.Node.Image;

    private AmqpCatalog Catalog => call.Catalog.Current;

    public bool Exists(string user) => HasPassword(user) || IsRabbitUser(user);

    public bool HasPassword(string user) =>
        Image.Credentials.Users.ContainsKey(user) || call.Node.Runtime.Authentication.HasPlainUser(user);

    /// <summary>Returns whether the user was created by this API, or has been given tags or permissions.</summary>
    public bool IsRabbitUser(string user) => Catalog.HasUser(user);

    /// <summary>
    /// Returns the catalog entry that marks a user as a RabbitMQ user. Store this entry with every other entry for the user.
    /// </summary>
    public CatalogEntry EntryOf(string user) => Catalog.Find(new(CatalogKind.User, user)) ?? new(new(CatalogKind.User, user));

    /// <inheritdoc cref="CredentialsImage.RabbitHashOf"/>
    public byte[]? HashOf(string user) => Image.Credentials.RabbitHashOf(user);

    public IReadOnlyList<string> TagsOf(string user) => Catalog.TagsOf(user);

    /// <summary>Returns whether the user's topic access covers every queue, regardless of its RabbitMQ permissions.</summary>
    public bool IsBeyondPermissions(string user) =>
        IsSuperUser(user)
        || AclsOf(user)
            .Any(acl =>
                acl is { Type: ResourceType.Topic, Name: Acl.Wildcard, Permission: PermissionType.Allow }
                && (acl.Covers(AclOperation.Read) || acl.Covers(AclOperation.Write))
            );

    /// <summary>Returns whether the caller may see a user. The administrator tag reveals only RabbitMQ users.</summary>
    public bool MaySee(string user) =>
        IsRabbitUser(user) || call.Permissions.Allows(AclOperation.Describe, Resource.Cluster) || MayChangeAll;

    /// <summary>Returns whether this is a RabbitMQ user without Kafka permissions, and the caller cannot change all users.</summary>
    public bool HasOnlyPermissions(string user) => IsRabbitUser(user) && !BelongsToKafka(user) && !MayChangeAll;

    /// <summary>Returns whether the name belongs to a Kafka user whose password this API has not set.</summary>
    public bool IsForeign(string user) => HashOf(user) is null && BelongsToKafka(user);

    /// <summary>
    /// Returns whether the caller may change a user. The administrator tag is insufficient under a DENY ACL, which the caller could evade
    /// as another user.
    /// </summary>
    public bool MayChange(string user) =>
        MayChangeAll
        || (
            call.IsAdministrator
            && !BelongsToKafka(user)
            && !AclsOf(call.Request.Caller.Principal.Name).Any(acl => acl.Permission != PermissionType.Allow)
        );

    /// <summary>Throws <see cref="AmqpException"/> unless the caller may read users and permissions.</summary>
    public void RequireReading()
    {
        if (!call.IsAdministrator)
            call.Permissions.RequireOnCluster("users", AclOperation.Describe);
    }

    /// <summary>Throws unless the caller may change this user, and the cluster can enforce the change.</summary>
    public void RequireChange(string user)
    {
        if (!MayChange(user))
            call.Permissions.RequireOnCluster(
                call.IsAdministrator ? $"user '{user}', whom the administrator tag does not cover," : "users",
                AclOperation.Alter
            );
        if (Obstacle is { } obstacle)
            throw AmqpException.Precondition($"users and permissions cannot be set, because {obstacle}");
        // In ACLs these stand for all users, and for all strangers.
        if (user is "" or Acl.Wildcard || user == Principal.Anonymous.Name)
            throw AmqpException.Precondition($"'{user}' is not a valid user name");
    }

    /// <summary>
    /// Returns whether a user could take over from the caller: it has a usable password, and may alter the cluster. The administrator tag
    /// suffices if the caller has no more than that.
    /// </summary>
    public bool IsAdministrator(string user)
    {
        var access = new Access(call.Node.Services.Authorizer, call.Request.Caller with { Principal = Principal.User(user) }, "AMQP");
        return HasPassword(user)
            && !RabbitHashes.IsDisabled(HashOf(user))
            && (access.Allows(AclOperation.Alter, Resource.Cluster) || (!MayChangeAll && access.HasTag(AmqpAccess.Administrator)));
    }

    public bool OwnsTokens(string user) => TokensOf(user) is [_, ..];

    /// <summary>Sets passwords, and creates missing users. Each user may occur only once.</summary>
    public async Task SetPasswordsAsync(List<NewPassword> passwords)
    {
        foreach (var some in passwords.Chunk(CatalogStore.RequestEntriesMax))
        {
            var changed = some.Where(one => ScramMechanism.All.Any(mechanism => IsStale(one, mechanism))).ToList();
            foreach (var mechanism in ScramMechanism.All)
                await SetAsync([
                    .. changed.Where(one => IsStale(one, mechanism)).Select(one => CredentialOf(one.User, mechanism, one.Hash, one.Clear)),
                ]);
            changed.ForEach(one => call.Permissions.Audit($"set the password of user/{one.User}"));
        }

        bool IsStale(NewPassword password, ScramMechanism mechanism) =>
            !password.Hash.AsSpan().SequenceEqual(Image.Credentials.Find(password.User, mechanism)?.RabbitHash);
    }

    /// <summary>Returns whether the user still has the password that <see cref="InstallPasswordsAsync"/> set.</summary>
    public bool HasInstalledPassword(string user) =>
        HashOf(user) is { } hash && EntryOf(user).Values.Contains(RabbitHashes.SaltOf(hash), StringComparer.Ordinal);

    /// <summary>
    /// Sets passwords from the node configuration. Each is first marked as installed, so a crash leaves no unmarked password.
    /// </summary>
    public async Task InstallPasswordsAsync(List<NewPassword> passwords)
    {
        var marks = passwords.ConvertAll(one => new CatalogEntry(new(CatalogKind.User, one.User), RabbitHashes.SaltOf(one.Hash)));
        await call.Catalog.ApplyAsync(
            marks.Select(mark => new CatalogEntry(mark.Key, [.. EntryOf(mark.Key.User).Values.Union(mark.Values, StringComparer.Ordinal)]))
        );
        await SetPasswordsAsync(passwords);
        await call.Catalog.ApplyAsync(marks);
    }

    /// <summary>Creates SCRAM credentials for a user that has only a password hash. A wrong password changes nothing.</summary>
    public async Task CompletePasswordAsync(string user, string password)
    {
        foreach (var mechanism in ScramMechanism.All)
        {
            if (Image.Credentials.Find(user, mechanism) is not { } known || !RabbitHashes.Fits(known.RabbitHash, password))
                continue;
            if (Verifies(known, mechanism, password))
                continue;
            var credential = CredentialOf(user, mechanism, known.RabbitHash, password);
            credential.RequiresSameHash = true;
            await SetAsync([credential]);
            await call.SpreadMetadataAsync();
            call.Permissions.Audit($"derived the {mechanism.Name} password of user/{user}");
        }
    }

    /// <summary>Deletes a user's password and its <see cref="UserGrants"/>, which also closes the user's connections.</summary>
    public async Task DeletePasswordAsync(string user)
    {
        var before = Image;
        foreach (var mechanism in ScramMechanism.All)
            await AlterAsync(new() { Deletions = [new() { Name = user, Mechanism = mechanism.Code }], IsForWholeUsers = true });
        await call.UntilAsync(() => Task.FromResult(!Image.Credentials.Users.ContainsKey(user)));
        foreach (var change in AuditLog.DescribeUserDeletion(user, before))
            call.Permissions.Audit(change);
    }

    /// <summary>Deletes a user's delegation tokens, which would otherwise get the permissions of the next user with this name.</summary>
    public async Task DeleteTokensAsync(string user)
    {
        if (DelegationTokens.SecretKeyOf(call.Node.Config) is not { } key)
            return;
        var asOwner = new ClientCall(new(Principal.User(user), call.Request.Caller.Host), AmqpContext.ClientId, Version: 2);
        foreach (var id in TokensOf(user))
        {
            var request = new ExpireDelegationTokenRequest { Hmac = CredentialsImage.HmacOf(id, key), ExpiryTimePeriodMs = -1 };
            var error = (await call.Node.Services.Controller.ExpireTokenAsync(request, asOwner, mayExpireAny: false)).ErrorCode;
            if (error != ErrorCode.DelegationTokenNotFound)
                CatalogStore.ThrowIfRejected(error, message: null);
            await call.UntilAsync(() => Task.FromResult(!Image.Credentials.Tokens.ContainsKey(id)));
            call.Permissions.Audit($"deleted delegation-token/{id}");
        }
    }

    private static bool Verifies(ScramCredential credential, ScramMechanism mechanism, string password) =>
        credential.Matches(mechanism, mechanism.SaltPassword(password, credential.Salt, credential.Iterations));

    /// <summary>Builds a credential. An unchanged password retains its salt, so that its connections and tokens remain.</summary>
    private AlterUserScramCredentialsRequest.ScramCredentialUpsertion CredentialOf(
        string user,
        ScramMechanism mechanism,
        byte[] hash,
        string? password
    )
    {
        var (salt, iterations) =
            password is not null && Image.Credentials.Find(user, mechanism) is { } known && Verifies(known, mechanism, password)
                ? (known.Salt, known.Iterations)
                : (RabbitHashes.RandomBytes(SaltBytes), ScramCredential.IterationsMin);
        return new()
        {
            Name = user,
            Mechanism = mechanism.Code,
            Iterations = iterations,
            Salt = salt,
            SaltedPassword = password is null
                ? RabbitHashes.RandomBytes(mechanism.HashBytes)
                : mechanism.SaltPassword(password, salt, iterations),
            RabbitHash = hash,
        };
    }

    private async Task SetAsync(List<AlterUserScramCredentialsRequest.ScramCredentialUpsertion> credentials)
    {
        if (credentials is [])
            return;
        var before = credentials.ConvertAll(StoredOf);
        await AlterAsync(new() { Upsertions = credentials });
        // Other nodes may set the same user at the same time, so any new value ends the wait.
        await call.UntilAsync(() => Task.FromResult(!credentials.Where((one, i) => ReferenceEquals(StoredOf(one), before[i])).Any()));

        ScramCredential? StoredOf(AlterUserScramCredentialsRequest.ScramCredentialUpsertion credential) =>
            Image.Credentials.Find(credential.Name, ScramMechanism.Find(credential.Mechanism)!);
    }

    private async Task AlterAsync(AlterUserScramCredentialsRequest request) =>
        (await call.Node.Services.Controller.AlterCredentialsAsync(request)).Results.ForEach(result =>
            CatalogStore.ThrowIfRejected(result.ErrorCode, result.ErrorMessage)
        );

    /// <summary>
    /// Returns whether a name is in use as a Kafka principal. Certificate and token principals may have permissions without a password,
    /// which a new password would take over. A RabbitMQ user's tokens do not count, because every user can create tokens.
    /// </summary>
    private bool BelongsToKafka(string user) =>
        IsSuperUser(user)
        || call.Node.Runtime.Authentication.HasPlainUser(user)
        || (!IsRabbitUser(user) && (Exists(user) || TokensOf(user) is [_, ..]))
        || !AclsOf(user).All(AmqpAclNames.Includes);

    private List<string> TokensOf(string user) =>
        [.. Image.Credentials.Tokens.Values.Where(token => token.Owner == $"{Principal.User(user)}").Select(token => token.TokenId)];

    private bool IsSuperUser(string user) => call.Node.Services.Authorizer.Policy?.SuperUsers.Contains(Principal.User(user)) == true;

    private IEnumerable<Acl> AclsOf(string user)
    {
        var acls = Image.Acls;
        if (_byPrincipal?.Of != acls)
            _byPrincipal = (acls, acls.ById.Values.ToLookup(acl => acl.Principal, StringComparer.Ordinal));
        return _byPrincipal!.Value.Acls[$"{Principal.User(user)}"];
    }
}

/// <summary>A password to set for a user.</summary>
/// <param name="Clear">
/// The cleartext password, or null if only the hash is known. With null, the SCRAM credentials use a random secret.
/// </param>
internal readonly record struct NewPassword(string User, byte[] Hash, string? Clear);
