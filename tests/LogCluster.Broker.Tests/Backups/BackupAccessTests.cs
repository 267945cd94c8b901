using LogCluster.Backup.Format;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Protocol.Rpc;
using LogCluster.Storage.Objects;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Backups;

[Trait("Category", "Slow")]
public sealed class BackupAccessTests
{
    private const string Key = "a key of the operator";

    [Fact]
    public void The_status_needs_describe_on_the_cluster_and_all_else_more()
    {
        using var cluster = WithBackup(1, Open);
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("secret");
            await cluster.BackUpAsync();
            await connection.AddAclsAsync(
                Allow(AclOperation.Describe, Resource.Cluster),
                Allow(AclOperation.AlterConfigs, Resource.Cluster),
                Deny(AclOperation.All, Resource.Topic("secret"))
            );

            Assert.Empty((await cluster.StatusAsync()).Topics);
            BackupResponse[] responses =
            [
                await connection.TryAsync(RpcCalls.StartBackup),
                await connection.TryAsync(RpcCalls.StopBackup),
                await connection.TryAsync(RpcCalls.BackUpNow),
                await connection.TryAsync(RpcCalls.ListRestorePoints),
                await connection.TryAsync(RpcCalls.PreviewRestore, TopicNamed("secret", "mine")),
                await connection.TryAsync(RpcCalls.StartRestore, TopicNamed("secret", "mine")),
                await connection.TryAsync(RpcCalls.DescribeRestore),
                await connection.TryAsync(RpcCalls.CancelRestore),
                await connection.TryAsync(RpcCalls.ResumeRestoredTopics),
            ];
            Assert.All(responses, response => Assert.Equal(ErrorCode.ClusterAuthorizationFailed, response.ErrorCode));
            foreach (var operation in new sbyte[] { 0, 1 })
            {
                var change = new IncrementalAlterConfigsRequest.AlterConfigsResource { ResourceType = ConfigResource.BrokerType };
                change.Configs.Add(
                    new()
                    {
                        Name = "logcluster.backup.retention.ms",
                        Value = "1000",
                        ConfigOperation = operation,
                    }
                );
                var changed = await connection.CallAsync(new IncrementalAlterConfigsRequest { Resources = [change] }, version: 1);
                Assert.Equal(ErrorCode.ClusterAuthorizationFailed, changed.Responses[0].ErrorCode);
            }

            Assert.Equal(
                ErrorCode.ClusterAuthorizationFailed,
                (await new TestRpc(connection).CallAsync(RpcCalls.ReadShareStates, new())).Code
            );
        });
    }

    [Fact]
    public void An_empty_cluster_gets_users_rights_and_quotas_but_only_with_the_key()
    {
        using var source = WithTenants();
        using var target = source.Successor(1, Open);
        target.Run(1, async connection =>
        {
            await connection.ExpectRefusalAsync(Everything("another key altogether"), "another key");
            Assert.Null(target.Image.FindTopic("shop.orders"));

            Assert.Empty((await target.RestoreAsync(Everything(Key))).Differences);
            Assert.Equal((2, 2, 2), await CountAccessAsync(connection));
        });
    }

    [Theory]
    [InlineData("", "unsigned")]
    [InlineData("the key of the forger", "modified")]
    public void A_forged_restore_point_is_rejected_with_the_key_and_adds_no_user_without_it(string key, string refusal)
    {
        using var source = WithTenants();
        using var target = source.Successor(1, [.. Open, ("logcluster.backup.url", "")]);
        var forger = target.World.AddNode("forger");
        target.World.RunUntil(forger.Run(ForgeAsync), TimeSpan.FromMinutes(1), "The forgery");
        target.Run(1, async connection =>
        {
            await connection.ExpectRefusalAsync(Everything(Key), refusal);
            var report = await target.RestoreAsync(Everything());
            ExpectSentence(report.Notes, "unauthenticated");
            ExpectSentence(report.Differences, "credentials of 2 users");
            Assert.Empty(target.Image.Credentials.Users);

            var trusting = Everything(Key);
            (trusting.AllowsUnauthenticated, trusting.WithUsers) = (true, 1);
            Assert.Empty((await target.RestoreAsync(trusting)).Differences);
            Assert.Equal(2, target.Image.Credentials.Users.Count);
        });

        async Task ForgeAsync()
        {
            using var store = target.Bucket.Open(forger);
            var repository = new BackupRepository(BucketAddress.Parse(Address, ""), store, forger.Time, CancellationToken.None);
            var (archive, name) = (await repository.FindBackupsAsync()).Single();
            var (_, point) = await archive.ReadAsync(name);
            point.Writer = "forger";
            point.Metadata.Add(MetadataRecordCodec.Write(new UserScramCredentialRecord { Name = "admin", Mechanism = 1 }));
            target.Bucket.Objects.Remove(target.KeysWith($"{name}").Single());
            await archive.WriteAsync(name, point, key);
        }
    }

    [Fact]
    public void A_tenant_comes_alone_and_gets_its_access_only_on_request()
    {
        using var source = WithTenants();
        using var target = source.Successor(1, Open);
        target.Run(1, async connection =>
        {
            var request = new RestoreRequest
            {
                Scope = RestoreScope.Tenant,
                Name = "shop",
                Address = Address,
                Key = Key,
            };
            Assert.Equal("shop.orders", Assert.Single((await target.RestoreAsync(request)).Items).Name);
            Assert.Equal((0, 0, 0), await CountAccessAsync(connection));

            request.WithUsers = 1;
            var preview = (await target.OperateAsync(RpcCalls.PreviewRestore, request)).Restore!;
            foreach (var change in (string[])["the user", "the ACL", "the quota"])
                ExpectSentence(preview.Notes, "Access change", change, "shop");
            await target.RestoreAsync(request);
            Assert.DoesNotContain((await target.RestoreAsync(request)).Notes, note => note.StartsWith("Access", StringComparison.Ordinal));
            Assert.Equal((1, 1, 1), await CountAccessAsync(connection));
        });
    }

    [Fact]
    public void RabbitMQ_permissions_are_restored_and_the_next_backup_contains_them()
    {
        var permission = new CatalogEntry(new(CatalogKind.Permission, "shop", "/"), "^orders$", ".*", ".*");
        using var old = WithTenants();
        old.Run(async () =>
        {
            await old.Machine(1).Run(() => MetadataLogs.StoreAsync(old.Node(1), permission));
            await old.BackUpAsync();
        });
        using var restored = old.Successor(1, [.. Open, ("logcluster.backup.key", Key)]);
        restored.Run(1, async connection =>
        {
            Assert.Empty((await restored.RestoreAsync(Everything(Key))).Differences);
            Assert.Equal((2, 2, 2), await CountAccessAsync(connection));
            Assert.True(restored.Image.Acls.Catalog.Reflects(permission));
            foreach (var key in restored.KeysWith("").ToList())
                restored.Bucket.Objects.Remove(key);
            await restored.BackUpAsync();
        });
        using var target = restored.Successor(1, Open);
        target.Run(1, async _ => Assert.Empty((await target.RestoreAsync(Everything(Key))).Differences));
        Assert.True(target.Image.Acls.Catalog.Reflects(permission));
    }

    [Fact]
    public void A_restore_recreates_a_virtual_host_with_its_queue_type_and_promotes_no_existing_user()
    {
        using var source = WithTenants();
        source.Run(1, async connection =>
        {
            var tags = new CatalogEntry(new(CatalogKind.Tags, "shop"), "administrator");
            await source.Machine(1).Run(() => MetadataLogs.StoreAsync(source.Node(1), tags));
            await SetHostsAsync("shop");
            await source.BackUpAsync();
            await source.Machine(1).Run(() => MetadataLogs.StoreAsync(source.Node(1), CatalogEntry.Removal(tags.Key)));
            await SetHostsAsync("/");
            var request = Everything(Key);
            request.WithUsers = 1;
            ExpectSentence((await source.RestoreAsync(request)).Differences, "tags entry differs");
            Assert.Empty(source.Image.Acls.Catalog.TagsOf("shop"));
            Assert.Equal("/,shop", source.Image.ConfigsOf(ConfigResource.AllBrokers)["amqp.quorum.virtual.hosts"]);

            Task SetHostsAsync(string host) =>
                connection.CallAsync(
                    new IncrementalAlterConfigsRequest
                    {
                        Resources =
                        [
                            new()
                            {
                                ResourceType = ConfigResource.BrokerType,
                                Configs =
                                [
                                    new() { Name = "amqp.virtual.hosts", Value = host },
                                    new() { Name = "amqp.quorum.virtual.hosts", Value = host },
                                ],
                            },
                        ],
                    },
                    version: 1
                );
        });
    }

    [Fact]
    public void The_preview_names_a_revoked_permission_that_it_would_grant_again()
    {
        var permission = new CatalogEntry(new(CatalogKind.Permission, "shop", "/"), "^orders$", ".*", ".*");
        using var source = WithTenants(key: "");
        source.Run(async () =>
        {
            await source.Machine(1).Run(() => MetadataLogs.StoreAsync(source.Node(1), permission));
            await source.BackUpAsync();
            await source.Machine(1).Run(() => MetadataLogs.StoreAsync(source.Node(1), CatalogEntry.Removal(permission.Key)));
            var request = Everything();
            request.WithUsers = 1;
            ExpectSentence((await source.OperateAsync(RpcCalls.PreviewRestore, request)).Restore!.Notes, "(shop, /)", "^orders$");
        });
    }

    [Fact]
    public void Requested_users_that_a_backup_without_a_key_lacks_are_a_difference()
    {
        using var source = WithTenants(key: "");
        using var target = source.Successor(1, Open);
        var request = Everything();
        request.WithUsers = 1;
        target.Run(async () => ExpectSentence((await target.RestoreAsync(request)).Differences, "lacks 2 users"));
    }

    private static TestCluster WithTenants(string key = Key)
    {
        var cluster = WithBackup(1, [.. Open, ("logcluster.backup.key", key)]);
        cluster.Run(1, async connection =>
        {
            foreach (var name in new[] { "shop", "shopping" })
            {
                await connection.CreateTopicAsync($"{name}.orders");
                await connection.AddAclsAsync(Allow(AclOperation.Read, Resource.Topic($"{name}.orders"), name));
                await connection.CallAsync(QuotaOfUser(name, "producer_byte_rate", 1_000), version: 1);
                var user = new AlterUserScramCredentialsRequest.ScramCredentialUpsertion
                {
                    Name = name,
                    Mechanism = 1,
                    Iterations = 4_096,
                    Salt = new byte[8],
                    SaltedPassword = new byte[32],
                };
                await connection.CallAsync(new AlterUserScramCredentialsRequest { Upsertions = [user] }, version: 0);
            }

            await cluster.BackUpAsync();
        });
        return cluster;
    }

    private static async Task<(int Users, int Acls, int Quotas)> CountAccessAsync(TestConnection connection) =>
        (
            (await connection.CallAsync(new DescribeUserScramCredentialsRequest(), version: 0)).Results.Count,
            (await connection.CallAsync(new AclFilter().ToRequest(), version: 3)).Resources.Count,
            (await connection.CallAsync(new DescribeClientQuotasRequest(), version: 1)).Entries!.Count
        );
}
