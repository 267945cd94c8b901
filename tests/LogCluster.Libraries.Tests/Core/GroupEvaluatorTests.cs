using LogCluster.Rules;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Libraries.Tests.Core;

/// <summary>
/// Half an hour of one member, with the default window. Positions and ends are functions of the second.
/// </summary>
public sealed class GroupEvaluatorTests
{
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

    [Theory]
    [InlineData(4, 5_000)]
    [InlineData(150, 100)]
    public void A_member_that_works_off_one_partition_after_the_other_is_stuck_only_when_it_stops(int partitionCount, long backlog)
    {
        Assert.DoesNotContain(Condition.Stuck, CourseUntil(long.MaxValue));
        Assert.Equal(Condition.Stuck, CourseUntil(600)[^1]);

        List<Condition> CourseUntil(long lastSecond) =>
            Course(partitionCount, (second, index) =>
                (Math.Clamp((Math.Min(second, lastSecond) * 10) - (index * backlog), 0, backlog), backlog)
            );
    }

    [Fact]
    public void A_partition_is_stuck_while_its_member_keeps_up_with_another()
    {
        Assert.Equal(Condition.Stuck, Course(2, (second, index) => (index == 0 ? 5 : second * 100, (second + 5) * 100))[^1]);
    }

    [Theory]
    [InlineData(true, 300, Condition.NoMembers)]
    [InlineData(true, 900, Condition.Stopped)]
    [InlineData(false, 900, Condition.NoMembers)]
    public void A_queue_that_has_stood_for_a_quarter_of_an_hour_does_not_grow(bool isQueue, int seconds, Condition expected)
    {
        var (memory, condition) = (new GroupMemory(120_000), Condition.Unknown);
        for (var second = 0L; second <= seconds; second += 15)
        {
            var end = second == 0 ? 0 : 4;
            var partition = new PartitionSample(PartitionLag.Of(new("parked", 0), 0, 0, end), 0, end) { WaitingCount = isQueue ? 0 : null };
            var sample = new GroupSample("parked", 1_000_000_000 + (second * 1000), [], [partition]);
            memory = memory.After(sample);
            condition = GroupEvaluator.Judge(sample, memory).Condition;
        }

        Assert.Equal(expected, condition);
    }

    private static List<Condition> Course(Func<long, long?> committed, Func<long, long> end, Func<long, string?>? joining = null) =>
        Course(1, (second, _) => (committed(second), end(second)), joining);

    /// <summary>Each change of the verdict. All records have old timestamps.</summary>
    private static List<Condition> Course(
        int partitionCount,
        Func<long, int, (long? Committed, long End)> offsets,
        Func<long, string?>? joining = null
    )
    {
        var (memory, course) = (new GroupMemory(120_000), new List<Condition>());
        for (var second = 0L; second < 1_800; second += 15)
        {
            var nowMs = 1_000_000_000 + (second * 1000);
            var partitions = (
                from index in Enumerable.Range(0, partitionCount)
                let at = offsets(second, index)
                select new PartitionSample(PartitionLag.Of(new("orders", index), at.Committed, 0, at.End), 0, at.End).WithFirstRecord(
                    0,
                    nowMs
                )
            ).ToList();
            var sample = new GroupSample(
                "billing",
                nowMs,
                [new("member", "app", partitions.ConvertAll(partition => partition.Id))],
                partitions
            );
            memory = (joining?.Invoke(second) is { } client ? memory.After(new ClientJoin(nowMs, client)) : memory).After(sample);
            if (GroupEvaluator.Judge(sample, memory).Condition is var now && (course is [] || course[^1] != now))
                course.Add(now);
        }

        return course;
    }
}
