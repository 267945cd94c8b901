using System.Text.Json.Nodes;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.Amqp;
using LogCluster.Rules.Patterns;

namespace LogCluster.Amqp.Management;

/// <summary>Lists and changes permissions or topic permissions. A null virtual host, user or exchange stands for all.</summary>
internal sealed class PermissionCalls(ApiCall call, bool isForTopics = false)
{
    private const int PatternLengthMax = 8_000;
    private const string NoKey = "(?!)";

    public static AmqpException NoSuchPair => AmqpException.Precondition("vhost_or_user_not_found");

    private UserDirectory Users => call.Users;

    private CatalogKind Kind => isForTopics ? CatalogKind.TopicPermission : CatalogKind.Permission;

    /// <summary>The JSON names of the patterns, in their stored order.</summary>
    private IEnumerable<string> Fields => Enum.GetValues<PermissionKind>().SkipLast(isForTopics ? 1 : 0).Select(AclWords.Of);

    /// <summary>Returns whether all patterns are one of the usual spellings that match every name.</summary>
    public bool IsFull(JsonInput json) => Fields.All(field => json.Text(field).TrimStart('^').TrimEnd('$') is ".*" or ".+");

    public ManagementResponse List(string? host, string? user) =>
        user is not null && (!new UserCalls(call).IsVisible(user) || (host is not null && Visible(host, user) is []))
            ? ManagementResponse.Missing
            : call.Many(Visible(host, user), row => row);

    public List<JsonObject> Visible(string? host, string? user)
    {
        Users.RequireReading();
        var hosts = call.Scope(host);
        return
        [
            .. Find(user)
                .Where(entry => hosts.Contains(entry.Key.VirtualHost) && Users.Exists(entry.Key.User) && Users.MaySee(entry.Key.User))
                .Select(RowOf),
        ];
    }

    /// <summary>Validates a permission, whose user and virtual host need not exist yet. Throws <see cref="AmqpException"/>.</summary>
    public CatalogEntry Check(string host, string user, JsonInput json)
    {
        Users.RequireChange(user);
        foreach (var field in Fields)
        {
            if (json.Text(field).Length > PatternLengthMax)
                throw AmqpException.Precondition($"the {field} pattern exceeds {PatternLengthMax} characters");
            if (!BoundedRegex.TryParse(json.Text(field), out _, out var error))
                throw AmqpException.Precondition($"the {field} pattern is not a valid regular expression: {error.TrimEnd('.')}");
        }
        if (!IsFull(json))
            RequireLimitable(user);
        return call.Catalog.Checked(new(KeyOf(host, user, json), [.. Fields.Select(field => json.Text(field))]));
    }

    public CatalogEntry[] Plan(string host, string user, JsonInput json) =>
        Check(host, user, json) is var entry && call.HasHost(host) && Users.Exists(user) ? [Users.EntryOf(user), entry] : throw NoSuchPair;

    public async Task<ManagementResponse> PutAsync(string host, string user, JsonInput json)
    {
        var isNew = call.Catalog.Current.Find(KeyOf(host, user, json)) is null;

        // As in RabbitMQ, one HTTP resource contains the topic permissions for all exchanges, so only the first one creates it.
        var isFirst = FindIn(host, user) is [];
        CatalogEntry[] changes;
        try
        {
            changes = Plan(host, user, json);
        }
        catch (AmqpException e) when (e.Code == ReplyCode.PreconditionFailed && !isNew)
        {
            throw AmqpException.Precondition(e.Message + await RevokeAsync(host, user, json));
        }
        await call.Catalog.ApplyAsync(changes);
        return ManagementResponse.Stored(isFirst);
    }

    /// <summary>
    /// Revokes access after a permission entry is rejected, because the entry may have been meant to narrow that access. A topic permission
    /// is set to deny all keys, because removing it would allow all keys. Returns a clause to append to the error; empty if nothing
    /// changed.
    /// </summary>
    public async Task<string> RevokeAsync(string host, string user, JsonInput json)
    {
        var change = isForTopics
            ? new(KeyOf(host, user, json), NoKey, NoKey)
            : CatalogEntry.Removal(new(CatalogKind.Permission, user, host));
        if (
            !call.HasHost(host)
            || !Users.Exists(user)
            || !Users.MayChange(user)
            || Users.IsBeyondPermissions(user)
            || call.Catalog.Current.Reflects(change)
        )
            return "";
        await call.Catalog.ApplyAsync(change);
        return $"; the previous permission of user '{user}' in vhost '{host}' was revoked";
    }

    public async Task<ManagementResponse> DeleteAsync(string host, string user, string? exchange = null)
    {
        Users.RequireChange(user);
        var present = FindIn(host, user);
        if (present is [])
            return ManagementResponse.Missing;
        if (!isForTopics)
            RequireLimitable(user);
        await call.Catalog.RemoveAsync(present.Where(entry => exchange is null || entry.Key.Name == exchange));
        return ManagementResponse.Done;
    }

    private IEnumerable<CatalogEntry> Find(string? user) =>
        user is null ? call.Catalog.All(Kind) : call.Catalog.Current.EntriesOf(user).Where(entry => entry.Key.Kind == Kind);

    private List<CatalogEntry> FindIn(string host, string user) => Find(user).Where(entry => entry.Key.VirtualHost == host).ToList();

    private CatalogKey KeyOf(string host, string user, JsonInput json) => new(Kind, user, host, isForTopics ? json.Name("exchange") : "");

    private JsonObject RowOf(CatalogEntry entry)
    {
        var row = new JsonObject { ["user"] = entry.Key.User, ["vhost"] = entry.Key.VirtualHost };
        if (isForTopics)
            row["exchange"] = entry.Key.Name;
        foreach (var (field, pattern) in Fields.Zip(entry.Values).Reverse())
            row[field] = pattern;
        return row;
    }

    private void RequireLimitable(string user)
    {
        if (Users.IsBeyondPermissions(user))
            throw AmqpException.Precondition(
                $"no permission can limit '{user}', who is a superuser or has an ACL for all topics; use another user"
            );
    }
}
