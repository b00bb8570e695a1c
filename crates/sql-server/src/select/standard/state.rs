//! Reads the rows in a view's state, on this server or from the server that runs the view.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_http_client::authority;
use ottla_sql::SqlState;
use ottla_sql::engine::{StandardClientQuery, StoredView};
use ottla_sql::executor::{RowCursor, RowRequest, StoredRow};
use ottla_sql::parser::quoted;
use ottla_sql::parser::syntax::Query;
use tokio::sync::mpsc;

use super::QUEUE_CAPACITY;
use crate::error::{ApiError, SERVER_ERROR};
use crate::json::text;
use crate::peers::is_alive;
use crate::select::forward::ForwardedRows;
use crate::select::table::read_blocking;
use crate::select::warnings::WarningCollector;
use crate::select::{QueryResult, ResultItem, RowStream};
use crate::server::Server;
use crate::statements::{ROW_REQUEST, Session};
use crate::views::{ReadPoint, RunningView};

/// How long the other server may take to respond, before the view's topic is read instead.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The views whose state can replace their topics in a query.
pub(super) struct ViewStates {
    server: Arc<Server>,
    session: Session,
    by_topic: BTreeMap<String, StoredView>,
}

/// The selected rows of one view. They stay the same while the view advances.
pub(super) enum StateReader {
    Local(RowCursor),
    Remote(Box<ForwardedRows>),
}

impl ViewStates {
    pub fn new(server: &Arc<Server>, session: &Session, query: &StandardClientQuery) -> Self {
        Self {
            server: Arc::clone(server),
            session: session.clone(),
            by_topic: query.stored_views(),
        }
    }

    /// Opens the state of each view for which a server has the rows of this point. The result has the
    /// views' topics.
    pub async fn open(&self, point: &ReadPoint) -> BTreeMap<String, StateReader> {
        let open = |(topic, view)| async move {
            Some((String::clone(topic), self.open_one(topic, view, point).await?))
        };
        let opened = futures_util::future::join_all(self.by_topic.iter().map(open)).await;
        opened.into_iter().flatten().collect()
    }

    async fn open_one(
        &self,
        topic: &str,
        view: &StoredView,
        point: &ReadPoint,
    ) -> Option<StateReader> {
        let server = &self.server;
        let running = server.query(&view.query)?;
        if let Some(rows) = point
            .rows(topic)
            .filter(|rows| *rows.mark.writer == *running.query.config.application_id())
        {
            return rows.read(&view.selection).ok().map(StateReader::Local);
        }
        running.query.monitor.steps.as_ref()?;
        let locations = running.streams()?.query_metadata_for_partitions(&view.store).ok()?;
        let host = &locations.first()?.active_host;
        let host = authority(&host.host, host.port);
        if host == server.config.setting("application.server") || !is_alive(server, &host) {
            return None;
        }
        let request = RowRequest::new(&view.query, point.ends(topic)?, &view.selection);
        // The other server checks the caller's rights for this statement.
        let statement = format!("SELECT * FROM {}", quoted(&view.name));
        let property = (ROW_REQUEST, text(request.encode()));
        let rows = ForwardedRows::read(
            server,
            &host,
            &statement,
            &self.session,
            property,
            RESPONSE_TIMEOUT,
        );
        let rows = Box::pin(rows).await.map_err(|error| {
            tracing::debug!(topic, error = error.into_message(), "cannot read a view's state");
        });
        rows.ok().map(|rows| StateReader::Remote(Box::new(rows)))
    }
}

impl StateReader {
    /// Returns the next rows, or `None` at the end. See [`RowCursor::next_chunk`].
    pub async fn next_chunk(&mut self, matches: usize) -> Result<Option<Vec<StoredRow>>, String> {
        match self {
            Self::Local(cursor) => tokio::task::block_in_place(|| cursor.next_chunk(matches))
                .map_err(|error| error.to_string()),
            Self::Remote(rows) => {
                let Some(batch) = rows.next(&WarningCollector::default()).await? else {
                    return Ok(None);
                };
                let rows: Option<_> = batch.rows.into_iter().map(StoredRow::from_row).collect();
                rows.map(Some).ok_or_else(|| "another server has sent a malformed row".to_owned())
            }
        }
    }
}

/// Sends another server the rows that it requests from the view that `query` reads.
pub(in crate::select) fn serve(
    server: &Server,
    query: &Query,
    request: &RowRequest,
) -> Result<QueryResult, ApiError> {
    let view = query.sources().next().and_then(|name| RunningView::find(server, name));
    let view = view.filter(|view| view.query.query.id == request.query);
    let rows = view.and_then(|view| view.steps()?.rows_at(&request.ends()));
    let cursor = rows.and_then(|rows| rows.read(&request.selection()).ok());
    let cursor = cursor
        .ok_or_else(|| ApiError::new(SERVER_ERROR, "This server does not have the view's rows."))?;
    let (items, receiver) = mpsc::channel(QUEUE_CAPACITY);
    tokio::spawn(async move {
        if let Err(message) = send_rows(cursor, &items).await {
            // The other server may have disconnected.
            let _ = items.send(vec![ResultItem::failure(SqlState::SystemError, message)]).await;
        }
    });
    Ok(QueryResult {
        id: format!("query_{}", server.next_query_number()),
        columns: Vec::new(),
        rows: RowStream::LiveGroups(receiver),
        is_subscription: false,
        zone: None,
    })
}

async fn send_rows(
    mut cursor: RowCursor,
    items: &mpsc::Sender<Vec<ResultItem>>,
) -> Result<(), String> {
    loop {
        let chunk;
        (chunk, cursor) = read_blocking(move || Ok((cursor.next_chunk(0)?, cursor))).await?;
        let Some(chunk) = chunk else { return Ok(()) };
        let rows = chunk.into_iter().map(|row| ResultItem::Row(row.into_row()));
        items.send(rows.collect()).await.map_err(|error| error.to_string())?;
    }
}
