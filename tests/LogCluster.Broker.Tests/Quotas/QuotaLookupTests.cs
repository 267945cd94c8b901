using LogCluster.Core.Security;
using LogCluster.Metadata.Images;

namespace LogCluster.Broker.Tests.Quotas;

/// <summary>Which quota applies to a client, and with whom it shares it.</summary>
public sealed class QuotaLookupTests
{
    private const string Key = QuotaKeys.Produce;

    [Fact]
    public void The_most_specific_entity_with_the_key_wins()
    {
        QuotaEntity[] order = [new("u", "c"), new("u", ""), new("u"), new("", "c"), new("", ""), new(""), new(null, "c"), new(null, "")];
        var image = order.Aggregate(QuotaImage.Empty.With(QuotaImage.RecordOf(order[0], QuotaKeys.Consume, 1)), (built, entity) =>
            built.With(QuotaImage.RecordOf(entity, Key, 1))
        );
        foreach (var entity in order)
        {
            Assert.Equal(entity, image.For(order[0], Key)?.Entity);
            image = image.With(QuotaImage.RecordOf(entity, Key, null));
        }

        Assert.Null(image.For(order[0], Key));
    }

    [Fact]
    public void An_address_matches_in_any_spelling() =>
        Assert.NotNull(
            QuotaImage
                .Empty.With(QuotaImage.RecordOf(new(Ip: "0:0:0:0:0:0:0:1"), QuotaKeys.Connections, 1))
                .For(new(Ip: "::1"), QuotaKeys.Connections)
        );

    [Fact]
    public void A_flood_of_client_ids_takes_bounded_memory_and_no_account_of_another_user()
    {
        var accounts = new QuotaAccounts<object>(() => new(), (_, _) => true);
        var (ofUsers, ofIds) = (new Quota(new(""), Key, 1), new Quota(new("noisy", ""), Key, 1));
        var quiet = accounts.Open(ofUsers, new("quiet", "a"), 0);
        Assert.NotSame(quiet, accounts.Open(ofUsers, new("other", "a"), 0));
        for (var id = 0; id < 50_000; id++)
            accounts.Open(ofIds, new("noisy", $"{id}"), 0);
        Assert.Equal(20_001, accounts.Count);
        Assert.Same(quiet, accounts.Open(ofUsers, new("quiet", "b"), 0));
        accounts.Open(ofUsers, new("quiet", "a"), 60_000);
        Assert.Equal(1, accounts.Count);
    }
}
