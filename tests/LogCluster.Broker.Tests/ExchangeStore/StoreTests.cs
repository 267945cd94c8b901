using System.Text;
using LogCluster.Broker.Tests.Support;
using LogCluster.DeliveryEngine.Store;
using Model = System.Collections.Immutable.ImmutableSortedDictionary<LogCluster.DeliveryEngine.Store.StoreKey, string>;

namespace LogCluster.Broker.Tests.ExchangeStore;

/// <summary>Compares <see cref="SortedTree"/> and <see cref="LogStore"/> with a sorted dictionary.</summary>
[Trait("Category", "Slow")]
public sealed class StoreTests
{
    [Fact]
    public void A_tree_reads_like_a_sorted_dictionary_through_flushes_and_merges() =>
        Seeds.Pass(random => RunTree(random, new DefaultRules()));

    [Fact]
    public void The_model_notices_a_tree_that_drops_tombstones() => Seeds.Catch(random => RunTree(random, new DropsTombstones()));

    [Fact]
    public void The_model_notices_a_merge_that_misses_a_trim() => Seeds.Catch(random => RunTree(random, new MergesMissTrims()));

    [Fact]
    public void A_new_leader_finds_the_last_whole_commit_despite_retention() => Seeds.Pass(random => RunStore(random, new DefaultRules()));

    [Fact]
    public void The_model_notices_a_store_that_forgets_trims() => Seeds.Catch(random => RunStore(random, new ForgetsTrims()));

    [Fact]
    public void Trees_that_share_entries_read_like_separate_queues() => Seeds.Pass(RunShared);

    private static void RunShared(Random random)
    {
        using var log = new StoreLog();
        var store = new LogStore(log.Lead(), new DefaultRules());
        string[] names = ["a", "b", "c", "d"];
        var models = names.ToDictionary(name => name, _ => Model.Empty, StringComparer.Ordinal);
        for (var serial = 0; serial < 150; )
        {
            var trees = names.Where(_ => random.Next(4) > 0).Select(name => store.Tree(name)).ToArray();
            for (var left = random.Next(4); left > 0; left--)
            {
                var (key, value) = (new StoreKey(serial++, 0), $"{serial}".PadRight(random.Next(600)));
                store.PutShared(trees, key, Encoding.UTF8.GetBytes(value));
                foreach (var tree in trees)
                    models[tree.Name] = models[tree.Name].Add(key, value);
            }

            if (random.Next(3) == 0)
                continue;
            store.WriteShared();
            var (trimmed, through) = (names[random.Next(3)], new StoreKey(serial - random.Next(1, 9), 0));
            store.Tree(trimmed).TrimThrough(through);
            models[trimmed] = models[trimmed].RemoveRange(models[trimmed].Keys.Where(key => key <= through));
            if (random.Next(20) == 0)
                store.RewriteBelow(store.Address);
            store.Commit([], long.MaxValue);
            log.Partition.DeleteBelow(store.NeededFromOffset);
            if (random.Next(8) == 0)
                store = new(log.Lead(), new DefaultRules());
            Assert.False(store.IsIncomplete);
            var read = names[random.Next(names.Length)];
            AssertSame(random, models[read], store.Tree(read));
        }
    }

    private static void RunTree(Random random, StoreRules rules)
    {
        using var log = new StoreLog();
        var tree = new SortedTree("t", log.Lead(), [], rules) { IsHashed = random.Next(2) == 0 };
        var model = Model.Empty;
        for (var step = 0; step < 150; step++)
        {
            model = Change(random, tree, model);
            if (random.Next(3) == 0)
                tree.Flush();
            while (tree.IsMerging && random.Next(3) > 0)
                tree.StepMerge();
            AssertSame(random, model, tree);
        }
    }

    private static void RunStore(Random random, StoreRules rules)
    {
        using var log = new StoreLog();
        var store = new LogStore(log.Lead(), rules);
        (Model Tree, byte[] State) committed = (Model.Empty, []);
        for (var step = 0; step < 100; step++)
        {
            var endOffset = log.Partition.Log.LogEndOffset;
            (Model Tree, byte[] State) next = (Change(random, store.Tree("t"), committed.Tree), [(byte)step]);
            if (random.Next(20) == 0)
                store.RewriteBelow(endOffset);
            store.Commit(next.State, long.MaxValue);
            var isTorn = random.Next(15) == 0;
            if (!isTorn)
            {
                committed = next;
                Assert.Equal(Core.ErrorCode.None, log.Partition.DeleteBelow(store.NeededFromOffset).Error);
            }

            if (isTorn || random.Next(15) == 0)
            {
                store = new(log.Lead(isTorn ? random.NextInt64(endOffset, store.Address + 1) : null), rules);
                Assert.False(store.IsIncomplete);
                log.Partition.DeleteBelow(store.NeededFromOffset);
                Assert.Equal(committed.State, store.LoadedState);
            }

            AssertSame(random, committed.Tree, store.Tree("t"));
        }
    }

    private static Model Change(Random random, SortedTree tree, Model model)
    {
        for (var left = random.Next(1, 6); left > 0; left--)
        {
            var key = AnyKey(random);
            switch (random.Next(30))
            {
                case 0:
                    tree.TrimThrough(key);
                    model = model.RemoveRange(model.Keys.Where(other => other <= key));
                    break;
                case < 9:
                    tree.Delete(key);
                    model = model.Remove(key);
                    break;
                default:
                    model = model.SetItem(key, $"{random.Next()}".PadRight(random.Next(10) == 0 ? 600 : 30));
                    tree.Put(key, Encoding.UTF8.GetBytes(model[key]));
                    break;
            }
        }

        return model;
    }

    private static void AssertSame(Random random, Model model, SortedTree tree)
    {
        var key = AnyKey(random);
        Assert.Equal(tree.All().Select(entry => (StoreKey?)entry.Key).FirstOrDefault(), tree.FirstKey);
        Assert.Equal(model, Pairs(tree.All().Where(entry => entry.Value is not null)));
        Assert.Equal(model.Where(pair => pair.Key.High == key.High), Pairs(tree.WithHigh(key.High)));
        Assert.Equal(model.GetValueOrDefault(key), TextOf(tree.Find(key)));
    }

    private static StoreKey AnyKey(Random random) => new(random.Next(-8, 8), random.Next(3));

    private static IEnumerable<KeyValuePair<StoreKey, string>> Pairs(IEnumerable<StoreEntry> entries) =>
        [.. entries.Select(entry => KeyValuePair.Create(entry.Key, TextOf(entry.Value)!))];

    private static string? TextOf(ReadOnlyMemory<byte>? value) => value is { } bytes ? Encoding.UTF8.GetString(bytes.Span) : null;

    private sealed class DefaultRules : StoreRules;

    private sealed class DropsTombstones : StoreRules
    {
        public override bool MayDropTombstones(bool hasOlderRuns) => true;
    }

    private sealed class MergesMissTrims : StoreRules
    {
        public override bool TrimsMerges => false;
    }

    private sealed class ForgetsTrims : StoreRules
    {
        public override bool LogsTrims => false;
    }
}
