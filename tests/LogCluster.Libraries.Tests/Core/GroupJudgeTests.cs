using LogCluster.Core;
using LogCluster.Rules;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Libraries.Tests.Core;

/// <summary>
/// Half an hour of one member and one partition, with the default window. Positions and ends are functions of the second.
/// </summary>
public sealed class GroupJudgeTests
{
    private static readonly TopicPartition Orders = new("orders", 0);

    [Fact]
    public void A_sink_that_commits_once_a_minute_stays_healthy()
    {
        Assert.Equal([Condition.Healthy], Course(second => second / 60 * 6_000, second => second * 100));
    }

    [Fact]
    public void Rare_commits_do_not_make_a_recovering_group_look_slow()
    {
        Assert.Equal([Condition.Behind, Condition.CatchingUp], Course(second => second / 60 * 7_800, second => 1_000_000 + (second * 100)));
    }

    [Fact]
    public void A_slow_group_keeps_its_verdict()
    {
        Assert.Equal([Condition.Healthy, Condition.TooSlow], Course(second => second * 50, second => second * 100));
    }

    [Fact]
    public void A_group_that_was_stuck_recovers()
    {
        Assert.Equal(
            [Condition.Healthy, Condition.Stuck, Condition.Behind, Condition.CatchingUp, Condition.Healthy],
            Course(second => Math.Clamp((second - 600) * 300, 0, second * 100), second => second * 100)
        );
    }

    [Fact]
    public void Restarts_every_five_minutes_are_a_crash_loop()
    {
        Assert.Equal(Condition.Crashing, Course(_ => 5, _ => 9, second => second % 300 == 0 ? "app" : null)[^1]);
    }

    [Fact]
    public void A_crash_loop_shows_although_the_client_id_changes()
    {
        Assert.Equal(Condition.Crashing, Course(_ => 5, _ => 9, second => $"worker {second}")[^1]);
    }

    [Fact]
    public void A_long_deployment_is_no_loop()
    {
        Assert.Equal([Condition.Healthy], Course(second => second, second => second, second => $"pod {second}"));
    }

    [Fact]
    public void A_member_without_a_commit_is_stuck_only_once_records_arrive()
    {
        Assert.DoesNotContain(Condition.Stuck, Course(_ => null, _ => 9));
        Assert.Equal(Condition.Stuck, Course(_ => null, second => second < 600 ? 9 : 10)[^1]);
    }

    /// <summary>Each change of the verdict. All records have old timestamps.</summary>
    private static List<Condition> Course(Func<long, long?> committed, Func<long, long> end, Func<long, string?>? joining = null)
    {
        var (memory, course) = (new GroupMemory(120_000), new List<Condition>());
        for (var second = 0L; second < 1_800; second += 15)
        {
            var nowMs = 1_000_000_000 + (second * 1000);
            var partition = new PartitionSample(PartitionLag.Of(Orders, committed(second), 0, end(second)), 0, end(second)).WithFirstRecord(
                0,
                nowMs
            );
            var sample = new GroupSample("billing", nowMs, [new("member", "app", [Orders])], [partition]);
            memory = (joining?.Invoke(second) is { } client ? memory.After(new ClientJoin(nowMs, client)) : memory).After(sample);
            if (GroupJudge.Judge(sample, memory).Condition is var now && (course is [] || course[^1] != now))
                course.Add(now);
        }

        return course;
    }
}
