using LogCluster.Core;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.QueueService.Stores;

namespace LogCluster.QueueService.Leaders;

/// <summary>Collects the reports that a queue leader sends to its channels. Only the leader's loop uses it.</summary>
internal sealed class ChannelReports(IQueueStore store)
{
    /// <summary>The target report size, which keeps encoded reports off the large object heap.</summary>
    private static int ReportBytes => Knob.Of(48 << 10);

    private readonly List<(AttachedChannel To, QueueReport Report)> _reports = [];

    /// <summary>Returns the report that is being filled for a channel.</summary>
    public QueueReport To(AttachedChannel channel)
    {
        if (channel.Open.Report is { } open)
            return open;
        var report = new QueueReport
        {
            LeaderSession = channel.Id,
            Epoch = channel.Epoch,
            LeaderEpoch = store.LeaderEpoch,
        };
        channel.Open = (report, 0);
        _reports.Add((channel, report));
        return report;
    }

    public void Add(AttachedChannel channel, QueueReport.DeliveredMessage message)
    {
        var report = To(channel);
        report.Deliveries.Add(message);
        var bytes = channel.Open.Bytes + message.Content.Length;
        channel.Open = bytes < ReportBytes ? (report, bytes) : default;
    }

    public void Send(NodeLinks links)
    {
        foreach (var (channel, report) in _reports)
        {
            channel.Open = default;
            links.Send(channel.Node, report);
        }

        _reports.Clear();
    }

    /// <summary>Sends the pending reports early if the newest report has reached its size limit.</summary>
    public void SendIfLarge(NodeLinks links)
    {
        if (_reports is [.., var (channel, report)] && channel.Open.Report != report)
            Send(links);
    }
}
