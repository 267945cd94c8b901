using LogCluster.Core.Buffers;
using LogCluster.Core.Security;

namespace LogCluster.Libraries.Tests.Core;

public sealed class BudgetShareTests
{
    private readonly MemoryBudget _whole = new("test", limitBytes: 800);

    private MemoryBudget Shop => _whole.ShareOf(Principal.User("shop"));

    private MemoryBudget Bank => _whole.ShareOf(Principal.User("bank"));

    [Fact]
    public void A_message_that_arrives_in_several_frames_keeps_its_overdraft()
    {
        var budget = new MemoryBudget("transfers", 100) { OverdraftBytes = 30 };
        budget.ShareOf(new("User", "blocked")).Charge(100);
        var share = budget.ShareOf(new("User", "quiet"));

        var granted = Enumerable.Range(0, 4).Select(frame => share.AcquireAsync(10, heldBytes: frame * 10).AsTask().IsCompleted);

        Assert.Equal([true, true, true, false], granted.ToList());
    }

    [Fact]
    public void A_lone_user_gets_seven_eighths_and_the_next_finds_room()
    {
        Assert.False(Shop.TryAcquire(701));
        Assert.True(Shop.TryAcquire(700));
        Assert.False(Shop.TryAcquire(1));
        Assert.Equal((87, 100), (Bank.FreeBytes, _whole.FreeBytes));
        Shop.Release(700);
        Assert.Equal((0, 0), (Shop.UsedBytes, _whole.UsedBytes));
    }

    [Fact]
    public async Task A_user_that_waits_for_its_share_holds_up_no_other()
    {
        Assert.True(Shop.TryAcquire(600));
        var waiting = Shop.AcquireAsync(300).AsTask();
        Assert.Equal((true, false, 0), (Shop.IsExhausted, Bank.IsExhausted, _whole.AwaitedBytes));
        Assert.False(Shop.TryAcquire(1));
        Assert.True(Bank.TryAcquire(100));
        Shop.Release(600);
        await waiting;
        Assert.Equal((300, 400), (Shop.UsedBytes, _whole.UsedBytes));
    }

    [Fact]
    public async Task A_large_amount_is_not_overtaken_by_other_users()
    {
        Assert.True(Shop.TryAcquire(100));
        var waiting = Bank.AcquireAsync(900).AsTask();
        Assert.False(Shop.TryAcquire(1));
        Shop.Release(100);
        await waiting;
        Assert.False(_whole.IsExhausted);
    }

    [Fact]
    public async Task Other_users_pass_a_large_amount_as_long_as_they_leave_room_for_it()
    {
        var third = _whole.ShareOf(Principal.User("third"));
        Assert.True(Shop.TryAcquire(300));
        var large = Bank.AcquireAsync(700).AsTask();
        Assert.True(third.TryAcquire(60));
        Assert.True(third.AcquireAsync(40).AsTask().IsCompletedSuccessfully);
        Assert.False(third.TryAcquire(1));
        Assert.False(Shop.TryAcquire(1));
        Shop.Release(300);
        await large;
        Assert.Equal((800, false), (_whole.UsedBytes, _whole.IsExhausted));
    }

    [Fact]
    public void Only_a_user_that_holds_nothing_gets_the_overdraft()
    {
        var whole = new MemoryBudget("test", limitBytes: 800) { OverdraftBytes = 200 };
        var (shop, bank) = (whole.ShareOf(Principal.User("shop")), whole.ShareOf(Principal.User("bank")));
        Assert.True(shop.TryAcquire(700));
        Assert.True(bank.AcquireAsync(250).AsTask().IsCompletedSuccessfully);
        Assert.False(bank.AcquireAsync(1).AsTask().IsCompleted);
        Assert.False(whole.ShareOf(Principal.User("third")).AcquireAsync(51).AsTask().IsCompleted);
    }

    [Fact]
    public async Task Owners_of_one_user_that_all_wait_for_more_do_not_wait_for_each_other()
    {
        Assert.True(Shop.TryAcquire(600));
        var small = Shop.AcquireAsync(150, heldBytes: 200).AsTask();
        await Shop.AcquireAsync(150, heldBytes: 400);
        Assert.Equal(750, Shop.UsedBytes);
        Shop.Release(550);
        await small;
    }

    [Fact]
    public void Many_passing_users_take_no_share_from_one_that_holds_memory()
    {
        var (idle, busy) = (Bank, Shop);
        busy.Charge(1);
        for (var i = 0; i < 5_000; i++)
            _whole.ShareOf(Principal.User($"user-{i}"));
        Assert.Same(busy, Shop);
        Assert.NotSame(idle, Bank);
    }
}
