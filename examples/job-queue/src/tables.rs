//! The queue's tables, and what each command does to them. Nothing here knows about Raft.

use redb::{Error, ReadTransaction, ReadableTable, Table, TableDefinition, WriteTransaction};

use crate::command::{Command, Job, Reply};

const JOBS: TableDefinition<u64, Row> = TableDefinition::new("jobs");
const LAST_ID: TableDefinition<(), u64> = TableDefinition::new("last_id");
/// An index of the jobs without a lease.
const READY: TableDefinition<u64, ()> = TableDefinition::new("ready");
/// An index of the other jobs, by the end of the lease and the id.
const LEASES: TableDefinition<(u64, u64), ()> = TableDefinition::new("leases");

/// A job's payload, attempt and lease.
type Row = (String, u64, Option<u64>);

/// Keeps one `Expire` command short. Changing this limit would need a new command.
const EXPIRED_JOBS_MAX: usize = 1000;

/// The tables within a write transaction.
pub(crate) struct Tables<'a> {
    jobs: Table<'a, u64, Row>,
    last_id: Table<'a, (), u64>,
    ready: Table<'a, u64, ()>,
    leases: Table<'a, (u64, u64), ()>,
}

impl<'a> Tables<'a> {
    /// Opens the tables, and creates those that are missing.
    pub(crate) fn open(transaction: &'a WriteTransaction) -> Result<Self, Error> {
        Ok(Self {
            jobs: transaction.open_table(JOBS)?,
            last_id: transaction.open_table(LAST_ID)?,
            ready: transaction.open_table(READY)?,
            leases: transaction.open_table(LEASES)?,
        })
    }

    /// Replaces the tables with empty ones.
    pub(crate) fn recreate(transaction: &'a WriteTransaction) -> Result<Self, Error> {
        transaction.delete_table(JOBS)?;
        transaction.delete_table(LAST_ID)?;
        transaction.delete_table(READY)?;
        transaction.delete_table(LEASES)?;
        Self::open(transaction)
    }

    pub(crate) fn execute(&mut self, command: Command) -> Result<Reply, Error> {
        match command {
            Command::Submit { payload } => self.submit(payload),
            Command::Lease { until_ms } => self.lease(until_ms),
            Command::Complete { id, attempt } => self.complete(id, attempt),
            Command::Expire { now_ms } => self.expire(now_ms),
            Command::Cancel { id } => self.delete(id),
        }
    }

    fn submit(&mut self, payload: String) -> Result<Reply, Error> {
        let id = self.last_id.get(())?.map_or(0, |id| id.value()) + 1;
        self.set_last_id(id)?;
        self.insert(Job { id, payload, attempt: 0, leased_until_ms: None })?;
        Ok(Reply::Submitted(id))
    }

    fn lease(&mut self, until_ms: u64) -> Result<Reply, Error> {
        let Some(oldest) = self.ready.first()?.map(|(id, _)| id.value()) else {
            return Ok(Reply::NoJob);
        };
        let mut job = self.remove_indexed(oldest)?;
        job.attempt += 1;
        job.leased_until_ms = Some(until_ms);
        self.insert(job.clone())?;
        Ok(Reply::Leased(job))
    }

    fn complete(&mut self, id: u64, attempt: u64) -> Result<Reply, Error> {
        let job = self.jobs.get(id)?.map(|row| to_job(id, row.value()));
        match job {
            Some(job) if job.leased_until_ms.is_some() && job.attempt == attempt => self.delete(id),
            Some(_) => Ok(Reply::LeaseLost),
            None => Ok(Reply::NoJob),
        }
    }

    fn expire(&mut self, now_ms: u64) -> Result<Reply, Error> {
        for _ in 0..EXPIRED_JOBS_MAX {
            let first = self.leases.first()?.map(|(lease, _)| lease.value());
            let Some((_, id)) = first.filter(|&(until_ms, _)| until_ms <= now_ms) else {
                break;
            };
            let job = self.remove_indexed(id)?;
            self.insert(Job { leased_until_ms: None, ..job })?;
        }
        Ok(Reply::Done)
    }

    fn delete(&mut self, id: u64) -> Result<Reply, Error> {
        Ok(if self.remove(id)?.is_some() { Reply::Done } else { Reply::NoJob })
    }

    pub(crate) fn set_last_id(&mut self, id: u64) -> Result<(), Error> {
        self.last_id.insert((), id)?;
        Ok(())
    }

    /// Stores a job and its index entry.
    pub(crate) fn insert(&mut self, job: Job) -> Result<(), Error> {
        match job.leased_until_ms {
            Some(until_ms) => self.leases.insert((until_ms, job.id), ())?,
            None => self.ready.insert(job.id, ())?,
        };
        self.jobs.insert(job.id, (job.payload, job.attempt, job.leased_until_ms))?;
        Ok(())
    }

    /// Removes a job and its index entry.
    fn remove(&mut self, id: u64) -> Result<Option<Job>, Error> {
        let Some(job) = self.jobs.remove(id)?.map(|row| to_job(id, row.value())) else {
            return Ok(None);
        };
        match job.leased_until_ms {
            Some(until_ms) => self.leases.remove((until_ms, id))?,
            None => self.ready.remove(id)?,
        };
        Ok(Some(job))
    }

    fn remove_indexed(&mut self, id: u64) -> Result<Job, Error> {
        self.remove(id)?.ok_or_else(|| Error::Corrupted(format!("an index lists the missing job {id}")))
    }
}

/// The tables at one commit. Later commits don't change it. Its methods fail if the database can't be read.
#[derive(Debug)]
pub struct View(pub(crate) ReadTransaction);

impl View {
    /// The job with this id.
    pub fn job(&self, id: u64) -> Result<Option<Job>, Error> {
        Ok(self.0.open_table(JOBS)?.get(id)?.map(|row| to_job(id, row.value())))
    }

    /// All jobs in id order, read one at a time.
    pub fn jobs(&self) -> Result<impl Iterator<Item = Result<Job, Error>>, Error> {
        let rows = self.0.open_table(JOBS)?.range_owned(..)?;
        Ok(rows.map(|entry| {
            let (id, row) = entry?;
            Ok(to_job(id.value(), row.value()))
        }))
    }

    /// The highest id so far, or 0.
    pub fn last_id(&self) -> Result<u64, Error> {
        Ok(self.0.open_table(LAST_ID)?.get(())?.map_or(0, |id| id.value()))
    }

    /// The id of the job that would be leased next.
    pub fn next_ready(&self) -> Result<Option<u64>, Error> {
        Ok(self.0.open_table(READY)?.first()?.map(|(id, _)| id.value()))
    }

    /// The earliest end of a lease.
    pub fn next_expiry_ms(&self) -> Result<Option<u64>, Error> {
        Ok(self.0.open_table(LEASES)?.first()?.map(|(lease, _)| lease.value().0))
    }
}

fn to_job(id: u64, (payload, attempt, leased_until_ms): Row) -> Job {
    Job { id, payload, attempt, leased_until_ms }
}
