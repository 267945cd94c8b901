using System.Buffers.Text;
using System.Text.Json.Nodes;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;
using LogCluster.Security.Sasl;

namespace LogCluster.Amqp.Management;

/// <summary>Serves the calls for users, passwords and tags. Each user is a SCRAM user of the cluster.</summary>
internal sealed class UserCalls(ApiCall call)
{
    private const int TagsMax = 32;
    private const string Sha256 = "rabbit_password_hashing_sha256";

    private UserDirectory Users => call.Users;

    /// <summary>Throws if a RabbitMQ user lacks a tag for the management API, as RabbitMQ does. Kafka users need no tag.</summary>
    public void RequireTag()
    {
        var access = new Access(call.Node.Services.Authorizer, call.Request.Caller, "AMQP");
        if (!call.Request.IsFromTool && access.LacksManagementTag(call.Node.Runtime.Authentication.HasPlainUser))
            throw new AmqpException(ReplyCode.AccessRefused, "Not management user");
    }

    public List<string> Visible()
    {
        Users.RequireReading();
        return [.. Users.Names.Where(Users.MaySee)];
    }

    public ManagementResponse Read(string user) => call.One(IsVisible(user) ? RowOf(user) : null);

    public bool IsVisible(string user)
    {
        Users.RequireReading();
        return Users.Exists(user) && Users.MaySee(user);
    }

    /// <summary>
    /// Builds the JSON row of a user. The password hash enables offline guessing, so only callers who may change that password receive it.
    /// </summary>
    public JsonObject RowOf(string user)
    {
        var row = new JsonObject { ["name"] = user };
        if (Users.HashOf(user) is { } hash && Users.MayChange(user))
        {
            row["password_hash"] = RabbitHashes.IsDisabled(hash) ? "" : Convert.ToBase64String(hash);
            row["hashing_algorithm"] = RabbitHashes.AlgorithmOf(hash);
        }

        row["tags"] = Users.TagsOf(user).ToJson();
        row["limits"] = new LimitCalls(call, isOfUsers: true).ValuesOf(user);
        return row;
    }

    /// <summary>
    /// Validates a user as <see cref="PutAsync"/> would. Returns the new password hash, or null if the password is unchanged.
    /// </summary>
    public byte[]? Check(string user, JsonInput json)
    {
        Users.RequireChange(user);
        _ = new LimitCalls(call, isOfUsers: true).Plan(user, json.Inner("limits"));
        if (!Users.Exists(user) && Users.OwnsTokens(user))
            throw AmqpException.Precondition($"the name '{user}' still owns delegation tokens, which would authenticate as the new user");
        if (json.Words("tags").Count > TagsMax)
            throw AmqpException.Precondition($"a user has at most {TagsMax} tags");
        if (call.Node.Runtime.Authentication.HasPlainUser(user) && (json.Find("password") ?? json.Find("password_hash")) is not null)
            throw AmqpException.Precondition($"the password of '{user}' is in the configuration of the node, and would still work");
        var hash = HashIn(json);
        return user == ClientLogin.Guest && !call.AdmitsGuest && !Users.HasPassword(user) && RabbitHashes.Fits(hash ?? [], user)
            ? throw AmqpException.Precondition("RabbitMQ accepts guest only on loopback, but here any host could use its default password")
            : hash;
    }

    public async Task<ManagementResponse> PutAsync(string user, JsonInput json)
    {
        var isNew = !Users.Exists(user);
        await PutAllAsync([(user, json)]);
        return ManagementResponse.Stored(isNew);
    }

    /// <summary>Creates or updates users in batched requests. Each user may appear only once.</summary>
    public async Task PutAllAsync(List<(string User, JsonInput Json)> users) =>
        await SetPasswordsAsync(await PrepareAsync(users), Users.SetPasswordsAsync);

    /// <summary>
    /// Imports users at startup without undoing password changes. Returns the users whose changed passwords were preserved.
    /// </summary>
    public async Task<List<string>> InstallAsync(List<(string User, JsonInput Json)> users)
    {
        var isKept = (await PrepareAsync(users)).ToLookup(one =>
            Users.HasPassword(one.User) && !one.Hash.AsSpan().SequenceEqual(Users.HashOf(one.User)) && !Users.HasInstalledPassword(one.User)
        );
        await SetPasswordsAsync([.. isKept[false]], Users.InstallPasswordsAsync);
        return [.. isKept[true].Select(one => one.User)];
    }

    /// <summary>Stores passwords, and derives the SCRAM credentials of existing users that so far had only the hash.</summary>
    private async Task SetPasswordsAsync(List<NewPassword> passwords, Func<List<NewPassword>, Task> store)
    {
        var incomplete = passwords.FindAll(one => one.Clear is not null && Users.HasPassword(one.User));
        await store(passwords);
        foreach (var (user, _, clear) in incomplete)
            await Users.CompletePasswordAsync(user, clear!);
    }

    public static CatalogEntry TagsEntry(string user, IReadOnlyList<string> tags) =>
        tags is [] ? CatalogEntry.Removal(new(CatalogKind.Tags, user)) : new(new(CatalogKind.Tags, user), tags);

    /// <summary>
    /// Sets the tags, and returns the passwords to set. A new user inherits no permissions from a deleted user of that name. Passwords are
    /// set last, so no user authenticates while stale permissions remain.
    /// </summary>
    private async Task<List<NewPassword>> PrepareAsync(List<(string User, JsonInput Json)> users)
    {
        var (changes, passwords) = (new List<CatalogEntry>(), new List<NewPassword>());
        foreach (var (user, json) in users)
        {
            var (hash, isNew) = (Check(user, json), !Users.Exists(user));
            var isUpdate = !isNew && call.Request.Method == "PUT";
            // As in RabbitMQ, an HTTP request without a password disables the current one.
            if (isUpdate && !call.Request.IsFromTool && Users.HashOf(user) is not null)
                hash ??= RabbitHashes.OfNoPassword();
            if (isNew)
                changes.AddRange(call.Catalog.Current.EntriesOf(user).Select(entry => CatalogEntry.Removal(entry.Key)));
            changes.AddRange([
                Users.EntryOf(user),
                TagsEntry(user, isUpdate && json.Find("tags") is null ? Users.TagsOf(user) : json.Words("tags")),
                .. new LimitCalls(call, isOfUsers: true).Plan(user, json.Inner("limits")),
            ]);
            var clear = json.Text("password", "");
            // A new hash of the same password would end the user's connections.
            if (Users.HashOf(user) is { } present && RabbitHashes.Fits(present, clear))
                hash = present;
            if (hash is not null || isNew)
                passwords.Add(new(user, hash ?? RabbitHashes.OfNoPassword(), clear.Length > 0 ? clear : null));
        }

        await call.Catalog.ApplyAsync(changes);
        return passwords;
    }

    /// <summary>Deletes users, after verifying that the caller may change every one of them.</summary>
    public async Task<ManagementResponse> DeleteAsync(List<string> users)
    {
        users.ForEach(Users.RequireChange);
        if (users.Find(call.Node.Runtime.Authentication.HasPlainUser) is { } configured)
            throw AmqpException.Precondition($"the user '{configured}' is in the configuration of the node");
        var caller = call.Request.Caller.Principal.Name;
        if (
            users.Contains(caller)
            && call.Query("force") != "true"
            && !Users.Names.Except(users, StringComparer.Ordinal).Any(Users.IsAdministrator)
        )
            throw AmqpException.Precondition(
                $"'{caller}' is the last administrator; create another one first, or use --force or ?force=true"
            );
        foreach (var user in users.FindAll(Users.Exists))
        {
            // The controller removes catalog entries together with the last credential.
            if (!Users.HasPassword(user))
                await call.Catalog.RemoveAsync(call.Catalog.Current.EntriesOf(user));
            await Users.DeletePasswordAsync(user);
            await Users.DeleteTokensAsync(user);
        }

        return ManagementResponse.Done;
    }

    /// <summary>
    /// Returns the password hash for a user entry, or null if it specifies no password. An empty value disables password authentication.
    /// </summary>
    public static byte[]? HashIn(JsonInput json)
    {
        if (json.Find("password") is not null)
            return json.Find("password_hash") is not null ? throw AmqpException.Precondition("specify either password or password_hash")
                : json.Text("password") is { Length: > 0 } password ? RabbitHashes.Of(password)
                : RabbitHashes.OfNoPassword();
        if (json.Find("password_hash") is null)
            return null;
        var text = json.Text("password_hash");
        var hash =
            text.Length == 0 ? RabbitHashes.OfNoPassword()
            : Base64.IsValid(text) ? Convert.FromBase64String(text)
            : [];
        return text.Length == 0 || RabbitHashes.AlgorithmOf(hash) == json.Text("hashing_algorithm", Sha256)
            ? hash
            : throw AmqpException.Precondition($"password_hash must be in Base64, and of {Sha256} or rabbit_password_hashing_sha512");
    }
}
