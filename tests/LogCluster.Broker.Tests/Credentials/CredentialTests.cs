using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Credentials;

/// <summary>The APIs of SCRAM users and delegation tokens, and secrets in the configuration. Named callers come in an Envelope.</summary>
public sealed class CredentialTests
{
    private const string Secret = "do-not-tell";

    private static readonly (string, string)[] Tokens =
    [
        ("delegation.token.secret.key", Secret),
        ("delegation.token.expiry.time.ms", "10000"),
        ("delegation.token.max.lifetime.ms", "15000"),
        ("delegation.token.expiry.check.interval.ms", "30000"),
    ];

    [Fact]
    public void A_forwarded_password_is_in_force_with_the_response_and_leaves_an_audit_line()
    {
        using var cluster = TestCluster.Combined(3, Closed, ("super.users", "User:ANONYMOUS"));
        cluster.Run((cluster.ActiveController() % 3) + 1, async admin =>
        {
            var salted = ScramMechanism.Sha256.SaltPassword(Secret, [1], 4_096);
            var request = new AlterUserScramCredentialsRequest { Deletions = [new() { Name = "nobody", Mechanism = 1 }] };
            foreach (var (name, iterations) in new[] { ("alice", 4_096), ("weak", 4_095), ("twice", 4_096), ("twice", 4_096) })
                request.Upsertions.Add(
                    new()
                    {
                        Name = name,
                        Mechanism = 1,
                        Iterations = iterations,
                        Salt = new byte[] { 1 },
                        SaltedPassword = salted,
                    }
                );
            Assert.Equal(
                [ErrorCode.ResourceNotFound, ErrorCode.None, ErrorCode.UnacceptableCredential, ErrorCode.DuplicateResource],
                (await admin.CallAsync(request, 0)).Results.Select(result => result.ErrorCode)
            );
            Assert.Equal("alice", Assert.Single((await admin.CallAsync(new DescribeUserScramCredentialsRequest(), 0)).Results).User);
        });
        Assert.Contains(cluster.Log, line =>
            line.Message.Contains("set the SCRAM-SHA-256 password of user/alice (", StringComparison.Ordinal)
        );
        Assert.DoesNotContain(cluster.Log, line => line.Message.Contains("user/weak", StringComparison.Ordinal));
    }

    /// <summary>A digit sets the password of that mechanism with a new salt, like kafka-configs.sh. A dash waits two minutes.</summary>
    [Theory]
    [InlineData("12", "12")]
    [InlineData("1-2", "12")]
    [InlineData("121", "1")]
    [InlineData("122", "2")]
    [InlineData("12-1", "1")]
    [InlineData("1-2-1", "1")]
    [InlineData("12-12", "12")]
    [InlineData("12-2-1", "12")]
    [InlineData("12-121", "1")]
    [InlineData("2-12", "12")]
    [InlineData("2-1212", "12")]
    public void A_password_that_is_replaced_for_one_mechanism_ends_the_other_unless_both_are_set(string steps, string remaining)
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Run(1, async admin =>
        {
            foreach (var (index, step) in steps.Index())
            {
                if (ScramMechanism.Find((sbyte)(step - '0')) is not { } mechanism)
                {
                    await cluster.Delay(TimeSpan.FromMinutes(2));
                    continue;
                }

                byte[] salt = [(byte)index];
                var credential = new AlterUserScramCredentialsRequest.ScramCredentialUpsertion
                {
                    Name = "alice",
                    Mechanism = mechanism.Code,
                    Iterations = 4_096,
                    Salt = salt,
                    SaltedPassword = mechanism.SaltPassword(Secret, salt, 4_096),
                };
                await admin.CallAsync(new AlterUserScramCredentialsRequest { Upsertions = [credential] }, 0);
            }

            var alice = Assert.Single((await admin.CallAsync(new DescribeUserScramCredentialsRequest(), 0)).Results);
            Assert.Equal(remaining, string.Concat(alice.CredentialInfos.Select(info => info.Mechanism)));
        });
        if (remaining.Length == 1)
            Assert.Contains(cluster.Log, line => line.Message.Contains("deleted the old SCRAM-SHA-", StringComparison.Ordinal));
    }

    [Theory]
    [ReleasedVersions(ApiKey.CreateDelegationToken)]
    public void A_token_is_renewed_up_to_its_lifetime_and_then_removed(short version)
    {
        using var cluster = TestCluster.Combined(1, Tokens);
        cluster.Run(async () =>
        {
            var token = await CallAsync(
                cluster,
                User("alice"),
                new CreateDelegationTokenRequest { Renewers = [new() { PrincipalType = "User", PrincipalName = "bob" }] },
                version
            );
            Assert.Equal(("alice", token.IssueTimestampMs + 10_000), (token.PrincipalName, token.ExpiryTimestampMs));
            Assert.Equal(CredentialsImage.HmacOf(token.TokenId, Secret), token.Hmac.ToArray());
            var renewal = new RenewDelegationTokenRequest { Hmac = token.Hmac, RenewPeriodMs = long.MaxValue };
            await cluster.Delay(TimeSpan.FromSeconds(8));
            Assert.Equal(ErrorCode.DelegationTokenOwnerMismatch, (await CallAsync(cluster, User("eve"), renewal)).ErrorCode);
            Assert.Equal(
                ErrorCode.DelegationTokenRequestNotAllowed,
                (await CallAsync(cluster, User("alice") with { IsTokenAuthenticated = true }, renewal)).ErrorCode
            );
            Assert.Equal(token.IssueTimestampMs + 15_000, (await CallAsync(cluster, User("bob"), renewal)).ExpiryTimestampMs);
            await cluster.Delay(TimeSpan.FromSeconds(8));
            Assert.Equal(ErrorCode.DelegationTokenExpired, (await CallAsync(cluster, User("alice"), renewal)).ErrorCode);
            await cluster.Delay(TimeSpan.FromSeconds(20));
            Assert.Equal(ErrorCode.DelegationTokenNotFound, (await CallAsync(cluster, User("alice"), renewal)).ErrorCode);
            Assert.Equal(2, cluster.Log.Count(line => line.Message.Contains(token.TokenId, StringComparison.Ordinal)));
        });
    }

    [Fact]
    public void A_token_for_another_user_needs_a_permission_and_its_owner_can_revoke_it()
    {
        using var cluster = TestCluster.Combined(1, [.. Tokens, Closed, ("super.users", "User:ANONYMOUS")]);
        cluster.Run(1, async admin =>
        {
            var request = new CreateDelegationTokenRequest { OwnerPrincipalType = "User", OwnerPrincipalName = "alice" };
            Assert.Equal(ErrorCode.DelegationTokenRequestNotAllowed, (await admin.CallAsync(request, 3)).ErrorCode);
            Assert.Equal(ErrorCode.DelegationTokenAuthorizationFailed, (await CallAsync(cluster, User("bob"), request, 3)).ErrorCode);
            await admin.AddAclsAsync(Allow(AclOperation.CreateTokens, Resource.User(Principal.User("alice")), "bob"));
            var token = await CallAsync(cluster, User("bob"), request, 3);
            Assert.Equal(("alice", "bob"), (token.PrincipalName, token.TokenRequesterPrincipalName));
            var expiry = new ExpireDelegationTokenRequest { Hmac = token.Hmac, ExpiryTimePeriodMs = -1 };
            Assert.Equal(ErrorCode.DelegationTokenOwnerMismatch, (await CallAsync(cluster, User("eve"), expiry)).ErrorCode);
            Assert.Equal(ErrorCode.None, (await CallAsync(cluster, User("alice"), expiry)).ErrorCode);
            Assert.Empty(cluster.Image.Credentials.Tokens);
        });
    }

    [Theory]
    [ReleasedVersions(ApiKey.DescribeDelegationToken)]
    public void Another_user_sees_a_token_only_with_a_permission(short version)
    {
        const string Users = "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"p\" user_eve=\"p\";";
        using var broker = new TestBroker([
            .. Tokens,
            Closed,
            ("super.users", "User:alice"),
            ("listeners", "SASL_PLAINTEXT://:9092,PLAINTEXT://:9094"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("listener.name.sasl_plaintext.plain.sasl.jaas.config", Users),
        ]);
        broker.Run(async () =>
        {
            using var alice = await LogInAsync("alice");
            using var eve = await LogInAsync("eve");
            var all = new DescribeDelegationTokenRequest { Owners = null };
            var token = await alice.CallAsync(new CreateDelegationTokenRequest(), version);
            var own = await eve.CallAsync(new CreateDelegationTokenRequest(), version);
            Assert.Equal(own.TokenId, Assert.Single((await eve.CallAsync(all, version)).Tokens).TokenId);
            await alice.AddAclsAsync(Allow(AclOperation.DescribeTokens, Resource.User(Principal.User("alice")), "eve"));
            var ofAlice = new DescribeDelegationTokenRequest { Owners = [new() { PrincipalType = "User", PrincipalName = "alice" }] };
            Assert.Equal(token.Hmac.ToArray(), Assert.Single((await eve.CallAsync(ofAlice, version)).Tokens).Hmac.ToArray());
        });

        async Task<TestConnection> LogInAsync(string user)
        {
            var connection = await broker.ConnectAsync();
            await connection.LogInAsync(user);
            return connection;
        }
    }

    [Fact]
    public void Alter_on_the_cluster_expires_any_token_but_renews_none()
    {
        using var cluster = TestCluster.Combined(1, [.. Tokens, Closed, ("super.users", "User:ANONYMOUS")]);
        cluster.Run(1, async admin =>
        {
            await admin.AddAclsAsync(Allow(AclOperation.Alter, Resource.Cluster, "bob"));
            var token = await CallAsync(cluster, User("alice"), new CreateDelegationTokenRequest());
            var renewed = await CallAsync(cluster, User("bob"), new RenewDelegationTokenRequest { Hmac = token.Hmac });
            Assert.Equal(ErrorCode.DelegationTokenOwnerMismatch, renewed.ErrorCode);
            var expiry = new ExpireDelegationTokenRequest { Hmac = token.Hmac, ExpiryTimePeriodMs = -1 };
            Assert.Equal(ErrorCode.None, (await CallAsync(cluster, User("bob"), expiry)).ErrorCode);
            Assert.Equal(ErrorCode.DelegationTokenNotFound, (await CallAsync(cluster, User("bob"), expiry)).ErrorCode);
        });
    }

    /// <summary>The simulator has one thread and no real time, but each HMAC allocates some 200 bytes.</summary>
    [Fact]
    public void A_search_does_not_compute_the_secrets_of_all_tokens_again()
    {
        using var cluster = TestCluster.Combined(1, Tokens[0]);
        cluster.Run(async () =>
        {
            var withNone = await CostOfSearchAsync();
            for (var count = 0; count < 300; count++)
                await CallAsync(cluster, User("eve"), new CreateDelegationTokenRequest());
            Assert.InRange(await CostOfSearchAsync(), 0, withNone + 10_000);
        });

        async Task<long> CostOfSearchAsync()
        {
            var least = long.MaxValue;
            for (var round = 0; round < 5; round++)
            {
                var before = GC.GetAllocatedBytesForCurrentThread();
                await CallAsync(cluster, User("eve"), new RenewDelegationTokenRequest { Hmac = new byte[64] });
                least = Math.Min(least, GC.GetAllocatedBytesForCurrentThread() - before);
            }

            return least;
        }
    }

    [Fact]
    public void Tokens_need_a_secret_key()
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Run(async () =>
            Assert.Equal(
                ErrorCode.DelegationTokenAuthDisabled,
                (await CallAsync(cluster, User("alice"), new CreateDelegationTokenRequest())).ErrorCode
            )
        );
    }

    [Theory]
    [InlineData("listener.name.other.ssl.keystore.password")]
    [InlineData("listener.name.other.plain.sasl.jaas.config")]
    public void A_secret_cannot_change_and_is_in_no_value_synonym_or_log_line(string key)
    {
        using var broker = new TestBroker([.. Open, .. Tokens, ("ssl.keystore.password", Secret), (key, Secret)]);
        broker.Run(async admin =>
        {
            var change = new IncrementalAlterConfigsRequest
            {
                Resources =
                [
                    new()
                    {
                        ResourceType = ConfigResource.BrokerType,
                        ResourceName = "1",
                        Configs = [new() { Name = key, Value = $"{Secret}-2" }],
                    },
                ],
            };
            var refusal = (await admin.CallAsync(change, 1)).Responses[0];
            Assert.Equal(ErrorCode.InvalidConfig, refusal.ErrorCode);
            Assert.DoesNotContain(Secret, refusal.ErrorMessage, StringComparison.Ordinal);
            change.Resources[0].Configs[0] = new() { Name = key, Value = Secret };
            Assert.Null((await admin.CallAsync(change, 1)).Responses[0].ErrorMessage);
            var request = new DescribeConfigsRequest
            {
                IncludeSynonyms = true,
                Resources = [new() { ResourceType = ConfigResource.BrokerType, ResourceName = "1" }],
            };
            var configs = (await admin.CallAsync(request, 4)).Results[0].Configs;
            Assert.NotEmpty(configs.Single(config => config.Name == key && config.IsSensitive).Synonyms);
            var shown = configs.SelectMany(config => config.Synonyms.Select(synonym => synonym.Value).Append(config.Value));
            Assert.DoesNotContain(Secret, string.Concat(shown) + string.Concat(broker.Log), StringComparison.Ordinal);
        });
    }

    private static Caller User(string name) => new(Principal.User(name), "10.0.0.1");

    private static async Task<TResponse> CallAsync<TRequest, TResponse>(
        TestCluster cluster,
        Caller caller,
        IRequest<TRequest, TResponse> request,
        short version = 2
    )
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        using var controller = await cluster.ConnectAsync(1, TestCluster.ControllerPort);
        var response = await controller.CallAsync(new ClientCall(caller, "test", version).Wrap(request), 0);
        return TestConnection.Decode<TResponse>(response.ResponseData!.Value.ToArray(), TRequest.Key, version, correlationId: 0);
    }
}
