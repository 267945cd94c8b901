using LogCluster.Coordinators.ShareStates;

namespace LogCluster.Coordinators.Tests.ShareStates;

[Trait("Category", "Slow")]
public sealed class StateRangesTests
{
    [Fact]
    public void Ranges_say_what_an_array_of_offsets_says()
    {
        var random = new Random(1);
        var (ranges, isDone, start) = (new StateRanges(), new bool?[3_000], 0);
        for (var step = 0; step < 4_000; step++)
        {
            var (first, ends) = (start + random.Next(200), random.Next(3) == 0);
            var last = first + random.Next(4);
            ranges.Merge(new(first, last, ends ? DeliveryState.Acknowledged : DeliveryState.Available, (short)random.Next(3)));
            for (var offset = first; offset <= last; offset++)
                isDone[offset] = ends || isDone[offset] == true;
            start += random.Next(10) == 0 ? random.Next(8) : 0;
            ranges.RemoveBelow(start);

            var probe = start + random.Next(200);
            Assert.Equal(isDone[probe], ranges.From(probe) is { } found && found.First <= probe ? found.IsDone : null);
            Assert.Equal(isDone.Skip(start).Count(done => done == true), ranges.DoneCount);
            Assert.Equal(isDone.Skip(start).Count(done => done is not null), ranges.All.Sum(range => range.Count));
        }
    }

    /// <summary>With work that grows with the square, this would take many minutes.</summary>
    [Fact]
    public void A_million_held_records_between_finished_ones_come_back_and_leave()
    {
        const int Count = 1_000_000;
        var ranges = new StateRanges();
        for (var offset = 1; offset < 2 * Count; offset += 2)
            ranges.Merge(new(offset, offset, DeliveryState.Acknowledged, 0));
        for (var offset = 0; offset < 2 * Count; offset += 2)
            ranges.Merge(new(offset, offset, DeliveryState.Available, 1));
        Assert.Equal((2 * Count, Count), (ranges.All.Count, ranges.DoneCount));
        for (var offset = 1; offset <= 2 * Count; offset++)
            ranges.RemoveBelow(offset);
        Assert.Empty(ranges.All);
    }
}
