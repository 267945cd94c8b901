using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Streams;
using LogCluster.Metadata.Images;

namespace LogCluster.Coordinators.Tests.Groups;

public sealed class StickyTaskAssignorTests
{
    private Dictionary<string, ValueSet<StreamsTask>> _targets = new(StringComparer.Ordinal);

    private static StreamsMember Member(int id, int threads = 1) =>
        new()
        {
            Id = $"{id}",
            ProcessId = $"{id / threads}",
            Tags = new([("zone", $"{id / 2}")]),
        };

    private void Assign(IEnumerable<StreamsMember> members, int partitionCount, int standbys, params string[] tags) =>
        _targets = StickyTaskAssignor.Assign(
            members.Select(member => (member, _targets.GetValueOrDefault(member.Id, ValueSet<StreamsTask>.Empty), TaskProgress.None)),
            TopologyLayout.Of(StreamsTopology.From(TestTopology.Counting()), MetadataImage.Empty.WithCountingTopics(partitionCount)),
            new(standbys, new(tags))
        );

    private List<(string Member, StreamsTask Task)> Placed(TaskRole role) =>
        [.. from target in _targets from task in target.Value where task.Role == role select (target.Key, task.Active)];

    [Fact]
    public void Changing_groups_stay_complete_balanced_and_sticky()
    {
        var random = new Random(1);
        for (var round = 0; round < 300; round++)
        {
            var (partitionCount, standbys, threads) = (random.Next(1, 20), random.Next(3), random.Next(1, 4));
            var members = Enumerable.Range(random.Next(3), random.Next(1, 10)).Select(id => Member(id, threads)).ToList();
            Assign(members, partitionCount, standbys);
            var active = Placed(TaskRole.Active);
            var processes = members.ToLookup(member => member.ProcessId, StringComparer.Ordinal);
            Assert.Equal(2 * partitionCount, active.Count);
            Assert.Distinct(active.Select(placed => placed.Task));
            Assert.All(members, member =>
                Assert.InRange(active.Count(placed => placed.Member == member.Id) - (active.Count / members.Count), 0, 1)
            );
            Assert.Equal(partitionCount * Math.Min(standbys, processes.Count - 1), Placed(TaskRole.Standby).Count);
            Assert.All(processes, process =>
                Assert.Distinct(process.SelectMany(member => _targets[member.Id]).Select(task => task.Active))
            );
            Assign(members, partitionCount, standbys);
            Assert.Equal(active, Placed(TaskRole.Active));
        }
    }

    [Fact]
    public void A_new_member_gets_a_part_of_each_subtopology()
    {
        Assign([Member(0)], partitionCount: 2, standbys: 0);
        Assign([Member(0), Member(1)], partitionCount: 2, standbys: 0);
        Assert.Equal(["0", "1"], _targets["1"].Select(task => task.Subtopology), StringComparer.Ordinal);
    }

    [Fact]
    public void A_standby_takes_over_from_a_lost_member()
    {
        Assign([Member(0), Member(1), Member(2)], partitionCount: 3, standbys: 1);
        var heir = Placed(TaskRole.Standby).Single(placed => _targets["0"].Contains(placed.Task));
        Assign([Member(1), Member(2)], partitionCount: 3, standbys: 1);
        Assert.Contains(heir, Placed(TaskRole.Active));
    }

    [Fact]
    public void Each_zone_gets_one_copy()
    {
        Assign([Member(0), Member(1), Member(2), Member(3)], partitionCount: 8, standbys: 1, "zone");
        Assert.Equal(
            Enumerable.Range(0, 8),
            _targets["0"].Union(_targets["1"]).Where(task => task.Subtopology == "1").Select(task => task.Partition).Order()
        );
    }
}
