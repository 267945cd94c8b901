using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Consumer;
using LogCluster.Metadata.Images;

namespace LogCluster.Coordinators.Tests.Groups;

public sealed class AssignorTests
{
    private static List<Subscriber> Assign(List<Subscriber> members, MetadataImage image)
    {
        var targets = ConsumerAssignors.Run(UniformAssignor.Name, new(members, image));
        return members.ConvertAll(member => member with { Previous = targets[member.Id] });
    }

    [Fact]
    public void A_new_member_takes_only_its_share_of_each_topic()
    {
        var image = MetadataImage.Empty.WithTopic("t", 60).WithTopic("u", 60);
        List<Subscriber> members = [];
        for (var count = 1; count <= 6; count++)
        {
            var before = members;
            members = Assign([.. before, new($"m{count}", null, new(["t", "u"]), new([]))], image);
            Assert.All(before.Zip(members), pair => Assert.Empty(pair.Second.Previous.Except(pair.First.Previous)));
            Assert.All(members, member => Assert.Equal(120 / count, member.Previous.Count));
            Assert.All(members[^1].Previous.CountBy(partition => partition.TopicId), topic =>
                Assert.InRange(topic.Value - (60 / count), -1, 1)
            );
        }
    }

    [Fact]
    public void Any_subscriptions_give_one_owner_no_better_move_and_a_fixed_point()
    {
        var (random, names) = (new Random(3), new[] { "a", "b", "c", "d", "e", "f" });
        var image = names.Aggregate(MetadataImage.Empty, (all, name) => all.WithTopic(name, random.Next(1, 40)));
        List<Subscriber> members = [];
        for (var i = 0; i < 200; i++)
        {
            members = Assign(
                [.. members.Where(_ => random.Next(10) > 0), new($"m{i}", null, new(random.GetItems(names, 2)), new([]))],
                image
            );
            Assert.Equal(members, Assign(members, image));
            var owners = members
                .SelectMany(member => member.Previous.WithNames(image), (member, partition) => (partition, member))
                .ToDictionary();
            Assert.Equal(
                members.SelectMany(member => member.Topics).Distinct().Sum(name => image.Topics[name].Partitions.Count),
                owners.Count
            );
            foreach (var (partition, owner) in owners)
            {
                Assert.Contains(partition.Topic, owner.Topics);
                Assert.DoesNotContain(members, other =>
                    other.Topics.Contains(partition.Topic) && other.Previous.Count + 1 < owner.Previous.Count
                );
            }
        }
    }
}
