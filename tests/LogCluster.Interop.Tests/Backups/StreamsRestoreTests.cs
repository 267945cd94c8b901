using LogCluster.Interop.Groups;
using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Backups;

/// <summary>Restores an exactly-once Kafka Streams application from restore points that were taken while it committed and purged.</summary>
[Trait("Category", "Long")]
public sealed class StreamsRestoreTests : IDisposable
{
    private const int RestoreCount = 3;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("logcluster-streams-backup-");

    [KafkaStreamsFact]
    public async Task The_counts_are_exact_after_the_cluster_is_destroyed_and_restored_repeatedly()
    {
        for (var life = 0; life <= RestoreCount; life++)
        {
            await using var cluster = await BrokerCluster.StartAsync(
                "offsets.topic.num.partitions=3",
                "transaction.state.log.num.partitions=3"
            );
            await using var application = new WordCount(
                cluster.Bootstrap,
                "classic",
                "commit.interval.ms=10",
                "repartition.purge.interval.ms=100"
            );
            if (life == 0)
            {
                await application.PrepareAsync();
            }
            else
            {
                await LogctlAsync($"restore all --from {_directory.FullName}/{life - 1} --execute");
                await LogctlAsync("restore resume --execute");
                application.Resume();
            }

            application.Start(1);
            await application.RunUntilAsync(WordCount.Alone);
            // The backup stops while the application is busy, so its last restore point has transactions in flight.
            foreach (
                var line in new[]
                {
                    $"backup start {_directory.CreateSubdirectory($"{life}").FullName} --lag 1s",
                    "backup now",
                    "backup stop",
                }
            )
                await application.RunDuringAsync(LogctlAsync(line));
            await application.CompleteAsync();

            Task LogctlAsync(string line) => QuorumText.Logctl(cluster.Bootstrap, line.Split(' ')).RunAsync();
        }
    }

    public void Dispose() => _directory.Delete(recursive: true);
}
