using LogCluster.Broker.Tests.SchemaRegistry;
using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Broker.Tests.SchemaRegistry.RegistryCalls;

namespace LogCluster.Broker.Tests.Backups;

public sealed class SchemaRestoreTests
{
    [Theory]
    [InlineData(RestoreScope.All, "['other-value','t-value']")]
    [InlineData(RestoreScope.Topic, "['t-value']")]
    public void Another_cluster_gets_the_schemas_of_the_records_with_their_ids(RestoreScope scope, string subjects)
    {
        using var source = WithSchemas();
        using var target = source.Successor(3, On);
        target.Run(2, async connection =>
        {
            await target.RestoreAsync(
                new()
                {
                    Scope = scope,
                    Name = "t",
                    Address = Address,
                }
            );
            await connection.ExpectAsync(subjects, "GET /subjects");
            await connection.RegisterAsync(10_003, "new-value", RecordOf("c"));
            await connection.RegisterAsync(2, "t-value", RecordOf("b"));
        });
    }

    [Fact]
    public void A_restore_is_refused_where_an_id_means_another_schema()
    {
        using var source = WithSchemas();
        using var target = source.Successor(1, On);
        target.Run(1, async connection =>
        {
            await connection.RegisterAsync(1, "mine-value", RecordOf("z"));
            var request = Everything();
            Assert.Contains(
                "the id 1 of other-value identifies another schema",
                (await connection.TryAsync(RpcCalls.StartRestore, request)).ErrorMessage,
                StringComparison.Ordinal
            );
            Assert.Null(target.Image.FindTopic("t"));

            request.ExcludedTopics.Add(RegistryCall.Topic);
            Assert.Equal(2, (await target.RestoreAsync(request)).Items.Count);
        });
    }

    [Fact]
    public void A_deleted_schema_is_found_again_and_the_latest_version_stays()
    {
        using var cluster = WithSchemas();
        cluster.Run(1, async connection =>
        {
            await connection.DeleteTopicAsync("t");
            await connection.AskAsync("DELETE /subjects/t-value");
            await connection.AskAsync("DELETE /subjects/t-value?permanent=true");
            await connection.RegisterAsync(3, "t-value", RecordOf("c"));
            await connection.RefusesAsync(40403, "GET /schemas/ids/2");

            await cluster.RestoreAsync(TopicNamed("t"));
            await connection.ExpectAsync("\\'b\\'", "GET /schemas/ids/2");
            await connection.ExpectAsync("'id':3", "GET /subjects/t-value/versions/latest");
        });
    }

    private static TestCluster WithSchemas()
    {
        var cluster = WithBackup(1, On);
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("other");
            await connection.CreateTopicAsync("t");
            await connection.RegisterAsync(1, "other-value", RecordOf("a"));
            await connection.RegisterAsync(2, "t-value", RecordOf("b"));
            await cluster.BackUpAsync();
            await cluster.Delay(TimeSpan.FromSeconds(5));
        });
        return cluster;
    }
}
