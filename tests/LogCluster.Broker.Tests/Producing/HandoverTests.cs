using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Net;

namespace LogCluster.Broker.Tests.Producing;

/// <summary>A planned leader change loses no record that was acknowledged with acks=1, the default of several clients.</summary>
public sealed class HandoverTests
{
    private const short Version = 9;

    [Theory]
    [InlineData("shutdown")]
    [InlineData("election")]
    [InlineData("reassignment")]
    public void The_successor_has_every_acknowledged_record(string change)
    {
        using var trial = new Trial(change == "reassignment" ? [2] : [2, 1], []);
        trial.Cluster.World.Links.Quality = new LinkQuality(10, 12, LossPercent: 0);
        trial.Cluster.Run(async () =>
        {
            await trial.Cluster.UntilInSyncAsync(2, Trial.Topic, change == "reassignment" ? 1 : 2);
            using var producer = await trial.Cluster.ConnectAsync(2);
            var (changed, acknowledged) = (ChangeAsync(), new List<string>());
            await ProduceUntilRejectedAsync(trial, producer, acknowledged);
            await changed;

            Assert.NotEmpty(acknowledged);
            Assert.Empty(acknowledged.Except(await trial.ReadAsync(1)));
        });

        async Task ChangeAsync()
        {
            await trial.Cluster.Delay(TimeSpan.FromMilliseconds(200));
            await (
                change switch
                {
                    "shutdown" => trial.Cluster.End(2),
                    "election" => trial.LeadAsync(1, 2),
                    _ => trial.LeadAsync(1),
                }
            );
        }
    }

    private static async Task ProduceUntilRejectedAsync(Trial trial, TestConnection producer, List<string> acknowledged)
    {
        var sent = 0;
        var receiving = ReceiveAsync();
        try
        {
            while (!receiving.IsCompleted)
            {
                var request = Requests.Produce(Version, Trial.Topic, Uuid.Zero, Batches.Of($"{sent++}"));
                request.Acks = 1;
                await producer.SendAsync(request, Version);
                await trial.Cluster.Delay(TimeSpan.FromMilliseconds(1));
            }
        }
        catch (IOException)
        {
            // The broker has stopped, but its last responses may still arrive.
        }

        await receiving;

        async Task ReceiveAsync()
        {
            try
            {
                while (true)
                {
                    if (acknowledged.Count == sent)
                        await trial.Cluster.Delay(TimeSpan.FromMilliseconds(1));
                    else if ((await producer.ReceiveAsync<ProduceResponse>()).Only().ErrorCode == ErrorCode.None)
                        acknowledged.Add($"{acknowledged.Count}");
                    else
                        return;
                }
            }
            catch (IOException)
            {
                // The broker has stopped.
            }
        }
    }
}
