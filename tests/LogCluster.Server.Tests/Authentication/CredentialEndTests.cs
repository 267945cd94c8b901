using System.Text;
using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Security;

namespace LogCluster.Server.Tests.Authentication;

/// <summary>The connections, tokens, ACLs and quotas that end with a password or a user.</summary>
[Trait("Category", "Slow")]
public sealed class CredentialEndTests : IAsyncLifetime
{
    private const string Password = "first";

    private static readonly Acl Reads = Allow("alice", AclOperation.Read, Resource.Topic("orders"));

    private readonly int _port = Ports.Free();
    private BrokerProcess _node = null!;
    private AdminClient _admin = null!;

    [Theory]
    [InlineData(Password, false)]
    [InlineData("second", true)]
    public async Task Only_a_different_password_ends_the_connections_and_tokens(string password, bool ends)
    {
        await StartAsync();
        using var alice = Open("alice");
        var connection = await alice.Cluster.AnyAsync();
        await CreateTokenAsync(connection);

        await _admin.Users.SetPasswordAsync("alice", password);

        await Wait.UntilAsync(() =>
            _node.Lines.Any(line => line.Contains("set the SCRAM-SHA-512 password of user/alice", StringComparison.Ordinal))
        );
        Assert.Equal(ScramMechanism.All, (await _admin.Users.ListAsync())["alice"]);
        Assert.Equal(!ends, await _admin.Users.OwnsTokensAsync("alice"));
        Assert.Equal(ends, await Record.ExceptionAsync(() => CreateTokenAsync(connection)) is IOException);
    }

    [Fact]
    public async Task A_user_that_changes_its_own_password_changes_every_mechanism_and_gets_the_response()
    {
        await StartAsync();
        await _admin.Acls.AddAsync([Allow("alice", AclOperation.Alter, Resource.Cluster)]);
        using (var alice = Open("alice"))
            await alice.Users.SetPasswordAsync("alice", "second");

        foreach (var mechanism in ScramMechanism.All)
        {
            using var stale = Open("alice", mechanism);
            Assert.True((await Assert.ThrowsAsync<NoBrokerException>(stale.Cluster.AnyAsync)).IsLoginRefused);
        }
    }

    [Fact]
    public async Task The_next_user_of_a_name_inherits_only_its_DENY_ACLs()
    {
        await StartAsync();
        Acl[] lasting = [Reads with { Permission = PermissionType.Deny, Name = "payroll" }, Reads with { Principal = "User:bob" }];
        await _admin.Acls.AddAsync([Reads, .. lasting]);
        foreach (var entity in new QuotaEntity[] { new("alice"), new("alice", "app"), new("bob") })
            await _admin.Quotas.ChangeAsync(entity, [("producer_byte_rate", 1_000_000)]);
        using (var alice = Open("alice"))
            await CreateTokenAsync(await alice.Cluster.AnyAsync());

        var plan = await new UserDeletion(_admin).PlanAsync("alice");
        Assert.Equal([Reads], plan.Warnings.OfType<PlanWarning.AclDeleted>().Select(warning => warning.Acl));
        Assert.Equal(2, plan.Warnings.OfType<PlanWarning.QuotaDeleted>().Count());
        await new UserDeletion(_admin).ApplyAsync(plan);

        Assert.Equal(lasting.ToHashSet(), (await _admin.Acls.ListAsync(new())).ToHashSet());
        Assert.Equal("bob", Assert.Single(await _admin.Quotas.ListAsync()).Entity.User);
        Assert.False(await _admin.Users.OwnsTokensAsync("alice"));
        await Wait.UntilAsync(() => _node.Lines.Any(line => line.Contains($"deleted the ACL: {Reads}", StringComparison.Ordinal)));
    }

    [Fact]
    public async Task The_Kafka_call_that_deletes_credentials_retains_the_ACLs()
    {
        await StartAsync();
        await _admin.Acls.AddAsync([Reads]);
        foreach (var mechanism in ScramMechanism.All)
        {
            var request = new AlterUserScramCredentialsRequest { Deletions = [new() { Name = "alice", Mechanism = mechanism.Code }] };
            using var response = await (await _admin.Cluster.AnyAsync()).SendAsync(request);
        }

        Assert.False((await _admin.Users.ListAsync()).Contains("alice"));
        Assert.Equal([Reads], await _admin.Acls.ListAsync(new()));
    }

    [Fact]
    public async Task A_deletion_that_would_open_a_resource_is_refused_until_another_ACL_covers_all_of_it()
    {
        await StartAsync("allow.everyone.if.no.acl.found=true");
        var deletion = new UserDeletion(_admin) { IsForced = true };
        await _admin.Acls.AddAsync([Reads with { Pattern = PatternType.Prefixed }, Reads with { Principal = "User:bob" }]);
        var refusal = await Assert.ThrowsAsync<AdminException>(() => deletion.PlanAsync("alice"));
        Assert.Contains("would open a resource", refusal.Message, StringComparison.Ordinal);

        await _admin.Acls.AddAsync([Reads with { Principal = "User:bob", Name = "ord", Pattern = PatternType.Prefixed }]);
        var plan = await deletion.PlanAsync("alice");

        // The controller checks again, because another deletion may come between the plan and its execution.
        await _admin.Acls.DeleteAsync([new(Name: "ord")]);
        Assert.Equal(ErrorCode.PolicyViolation, (await Assert.ThrowsAsync<AdminException>(() => deletion.ApplyAsync(plan))).Error);
        Assert.True((await _admin.Users.ListAsync()).Contains("alice"));
    }

    [Fact]
    public async Task An_administrator_deletes_itself_with_its_ACLs_but_the_last_one_only_by_force()
    {
        await StartAsync();
        await _admin.Acls.AddAsync([Allow("alice", AclOperation.All, Resource.Cluster)]);
        using (var alice = Open("alice"))
            await new UserDeletion(alice).ApplyAsync(await new UserDeletion(alice).PlanAsync("alice"));
        Assert.Empty(await _admin.Acls.ListAsync(new()));

        await _admin.Users.SetPasswordAsync("bob", Password);
        var refusal = await Assert.ThrowsAsync<AdminException>(() => new UserDeletion(_admin).PlanAsync("admin"));
        Assert.Equal(AdminFault.ForceRequired, refusal.Fault);
        Assert.Equal("admin", (await new UserDeletion(_admin) { IsForced = true }.PlanAsync("admin")).User);
    }

    [Fact]
    public async Task An_administrator_with_a_disabled_password_does_not_count()
    {
        var port = Ports.Free();
        await StartAsync($"amqp.listeners=SASL_PLAINTEXT://127.0.0.1:{Ports.Free()}", $"amqp.management.listener=127.0.0.1:{port}");
        using var http = new HttpClient();
        http.DefaultRequestHeaders.Authorization = new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes($"admin:{Password}")));
        using var body = new StringContent("""{"password_hash":"","tags":""}""", Encoding.UTF8, "application/json");
        using var response = await http.PutAsync(new Uri($"http://127.0.0.1:{port}/api/users/bob"), body);
        response.EnsureSuccessStatusCode();
        await _admin.Acls.AddAsync([Allow("bob", AclOperation.All, Resource.Cluster)]);
        var refusal = await Assert.ThrowsAsync<AdminException>(() => new UserDeletion(_admin).PlanAsync("admin"));
        Assert.Equal(AdminFault.ForceRequired, refusal.Fault);

        await new UserChange(_admin, "bob").ApplyAsync(Password);
        Assert.Equal("admin", (await new UserDeletion(_admin).PlanAsync("admin")).User);
    }

    public Task InitializeAsync() => Task.CompletedTask;

    public async Task DisposeAsync()
    {
        _admin.Dispose();
        await _node.DisposeAsync();
    }

    private static Acl Allow(string user, AclOperation operation, Resource resource) =>
        new(resource.Type, resource.Name, PatternType.Literal, $"User:{user}", Acl.Wildcard, operation, PermissionType.Allow);

    private static async Task CreateTokenAsync(BrokerConnection connection)
    {
        using var response = await connection.SendAsync(new CreateDelegationTokenRequest());
        Assert.Equal(ErrorCode.None, response.Body.ErrorCode);
    }

    /// <summary>Starts a node with the superuser admin, and creates alice.</summary>
    private async Task StartAsync(params string[] settings)
    {
        _node = await BrokerProcess.StartAsync([
            $"listeners=SASL_PLAINTEXT://127.0.0.1:{_port}",
            "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512",
            $"logcluster.initial.scram.users=SCRAM-SHA-256=[name=admin,password={Password}]",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:admin",
            "delegation.token.secret.key=secret",
            .. settings,
        ]);
        _admin = Open("admin");
        await _admin.Users.SetPasswordAsync("alice", Password);
    }

    private AdminClient Open(string user, ScramMechanism? mechanism = null) =>
        new(
            new ClusterAccess(GuardedListener.Network, TimeProvider.System, "test", [new("127.0.0.1", _port)], Wait.DefaultTimeout)
            {
                Dialer = new ClientSecurity(Tls: null, new((mechanism ?? ScramMechanism.Sha256).Name, user, Password)).Over(
                    GuardedListener.Network
                ),
            }
        );
}
