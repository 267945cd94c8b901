using System.Text.Json.Nodes;
using LogCluster.Core.Security;
using LogCluster.Protocol.Amqp;
using LogCluster.Rules;

namespace LogCluster.Amqp.Management;

/// <summary>
/// RabbitMQ's permissions, as ACLs with <see cref="AmqpAclNames"/>. One ACL on the empty name opens the virtual host. Tools compare the
/// patterns that they read with those that they wrote, so a further ACL keeps each spelling that would not come back by itself.
/// </summary>
internal sealed class PermissionCalls(ApiCall call)
{
    private static readonly (string Name, AclOperation[] Operations)[] Kinds =
    [
        ("configure", [AclOperation.Create, AclOperation.Delete]),
        ("write", [AclOperation.Write]),
        ("read", [AclOperation.Read]),
    ];

    private UserDirectory Users => call.Users;

    /// <summary>Whether the patterns of a permission match every name.</summary>
    public static bool IsFull(JsonInput json) =>
        Array.TrueForAll(Kinds, kind => PermissionPattern.Parse(json.Text(kind.Name)).Contains(NameRange.All));

    /// <param name="host">Null for all.</param>
    /// <param name="user">Null for all.</param>
    public ManagementResponse List(string? host, string? user) =>
        user is not null && !new UserCalls(call).IsVisible(user) ? ManagementResponse.Missing : call.Many(Visible(host, user), row => row);

    /// <inheritdoc cref="List"/>
    public List<JsonObject> Visible(string? host, string? user)
    {
        Users.RequireReading();
        var hosts = call.Hosts(host);
        var users = user is not null
            ? [user]
            : Users.AllGrants.Select(acl => Principal.TryParse(acl.Principal)!.Name).Distinct(StringComparer.Ordinal);
        return
        [
            .. from name in users.Where(Users.Exists).Where(Users.MaySee).Order(StringComparer.Ordinal)
            from virtualHost in hosts
            let acls = AclsOf(name, virtualHost)
            where acls.Count > 0
            select RowOf(name, virtualHost, acls),
        ];
    }

    /// <summary>Throws what <see cref="PutAsync"/> would, if the user and the virtual host exist. Returns the ACLs.</summary>
    public List<Acl> Check(string host, string user, JsonInput json)
    {
        Users.RequireChange(user);
        var acls = Plan(host, user, kind => json.Text(kind));
        if (!IsFull(json))
            RequireLimitable(user);
        return acls;
    }

    public async Task<ManagementResponse> PutAsync(string host, string user, JsonInput json)
    {
        var change = PlanChange(host, user, json);
        await Users.ReplaceAsync([change]);
        return ManagementResponse.Stored(isNew: change.Present is []);
    }

    public AclChange PlanChange(string host, string user, JsonInput json)
    {
        var wanted = Check(host, user, json);
        return call.HasHost(host) && Users.Exists(user) ? new(AclsOf(user, host), wanted) : throw NoSuchPair;
    }

    public static AmqpException NoSuchPair => AmqpException.Precondition("vhost_or_user_not_found");

    /// <summary>The caller checks the rights.</summary>
    public Task GrantAllAsync(string host, string user) => Users.ReplaceAsync(AclsOf(user, host), Plan(host, user, _ => ".*"));

    /// <summary>Whether some permission of the user leaves out a name.</summary>
    public bool HasNarrow(string user) =>
        call.Scope(host: null).Any(host => AclsOf(user, host) is [_, ..] acls && Plan(host, user, _ => ".*").Except(acls).Any());

    public async Task<ManagementResponse> DeleteAsync(string host, string user)
    {
        Users.RequireChange(user);
        if (AclsOf(user, host) is not [_, ..] present)
            return ManagementResponse.Missing;
        RequireLimitable(user);
        await Users.ReplaceAsync(present, []);
        return ManagementResponse.Done;
    }

    /// <summary>Otherwise they would return with a new virtual host of this name. The caller checks the rights.</summary>
    public Task DeleteAllAsync(string host) => Users.ReplaceAsync(Users.AllGrants.FindAll(acl => IsOf(host, acl)), []);

    private static bool IsOf(string host, Acl acl) =>
        acl.Name.StartsWith(AmqpAclNames.Of(host), StringComparison.Ordinal)
        || acl.Name.StartsWith(AmqpAclNames.OfPatterns(host), StringComparison.Ordinal);

    private static List<Acl> Plan(string host, string user, Func<string, string> patternOf)
    {
        List<Acl> acls = [UserDirectory.Allow(user, AclOperation.Describe, AmqpAclNames.Of(host))];
        foreach (var (kind, operations) in Kinds)
        {
            var text = patternOf(kind);
            var ranges = PermissionPattern.Parse(text);
            acls.AddRange(
                from range in ranges
                from operation in operations
                select UserDirectory.Allow(user, operation, AmqpAclNames.Of(host, range.Text), range.IsPrefix)
            );
            if (text != PermissionPattern.TextOf(ranges))
                acls.Add(UserDirectory.Allow(user, AclOperation.Describe, $"{AmqpAclNames.OfPatterns(host)}{kind}:{text}"));
        }

        return acls;
    }

    private static JsonObject RowOf(string user, string host, List<Acl> acls)
    {
        var row = new JsonObject { ["user"] = user, ["vhost"] = host };
        foreach (var (kind, operations) in Kinds)
        {
            var ranges = Below(AmqpAclNames.Of(host), acls.Where(acl => Array.Exists(operations, acl.Covers))).ToHashSet();
            // Somebody may have changed the ACLs by hand since.
            var spelling = Below($"{AmqpAclNames.OfPatterns(host)}{kind}:", acls)
                .Select(name => name.Text)
                .FirstOrDefault(text => Means(text, ranges));
            row[kind] = spelling ?? PermissionPattern.TextOf(ranges);
        }

        return row;
    }

    private static IEnumerable<NameRange> Below(string prefix, IEnumerable<Acl> acls) =>
        from acl in acls
        where acl.Name.StartsWith(prefix, StringComparison.Ordinal)
        select new NameRange(acl.Name[prefix.Length..], acl.Pattern == PatternType.Prefixed);

    private static bool Means(string pattern, HashSet<NameRange> ranges)
    {
        try
        {
            return ranges.SetEquals(PermissionPattern.Parse(pattern));
        }
        catch (AmqpException)
        {
            return false;
        }
    }

    private void RequireLimitable(string user)
    {
        if (Users.IsBeyondPermissions(user))
            throw AmqpException.Precondition(
                $"no permission can limit '{user}', who is a super user or has an ACL for all topics; use another user"
            );
    }

    private List<Acl> AclsOf(string user, string host) => Users.GrantsOf(user).FindAll(acl => IsOf(host, acl));
}
