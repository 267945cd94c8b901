using LogCluster.QueueService.Runtime;
using LogCluster.Simulation;

namespace LogCluster.Broker.Tests.Amqp;

public sealed class AlarmTests
{
    [Fact]
    public void The_earliest_of_all_times_is_due_at_once()
    {
        var world = new SimulatedWorld(seed: 1);
        var wakeCount = 0;
        var alarm = new Alarm(world.AddNode("node").Time, () => wakeCount++);
        world.RunFor(TimeSpan.FromSeconds(1));

        alarm.WakeBy(long.MinValue);
        world.RunFor(TimeSpan.FromMilliseconds(5));

        Assert.Equal(1, wakeCount);
    }
}
